// Package systemd implements the driver for systemd units. It also runs commands as transient units for the
// OCF driver. It is empty on systems other than Linux. See resources/driver/DESIGN.md.
package systemd

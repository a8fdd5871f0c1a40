// Package systemd is the driver of units of systemd. It also runs commands as units of their own, for the driver of OCF
// agents. On other systems than Linux it is empty. The design is in the DESIGN.md of package driver.
package systemd

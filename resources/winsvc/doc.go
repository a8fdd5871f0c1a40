// Package winsvc implements the driver for Windows services. It is empty on other systems. See
// resources/driver/DESIGN.md.
package winsvc

// Package winsvc is the driver of services of Windows. On other systems it is empty. The design is in the DESIGN.md of
// package driver.
package winsvc

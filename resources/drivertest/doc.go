// Package drivertest provides helpers for testing the Linux drivers. It is empty on other systems.
package drivertest

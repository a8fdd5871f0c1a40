// Package drivertest has what the tests of the drivers for Linux share. On other systems it is empty.
package drivertest

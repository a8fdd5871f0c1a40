//go:build !wine

package vip

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
)

// These calls change the address table. Callers verify each change by reading the table back.

var (
	initializeUnicastIpAddressEntry = iphlpapi.NewProc("InitializeUnicastIpAddressEntry")
	createUnicastIpAddressEntry     = iphlpapi.NewProc("CreateUnicastIpAddressEntry")
	setUnicastIpAddressEntry        = iphlpapi.NewProc("SetUnicastIpAddressEntry")
	deleteUnicastIpAddressEntry     = iphlpapi.NewProc("DeleteUnicastIpAddressEntry")
)

// call invokes an IP Helper function that takes an address row.
func call(p *windows.LazyProc, r *windows.MibUnicastIpAddressRow) error {
	if err := p.Find(); err != nil {
		return err
	}
	if code, _, _ := p.Call(uintptr(unsafe.Pointer(r))); code != 0 {
		return fmt.Errorf("%s: %w", p.Name, windows.Errno(code))
	}
	return nil
}

// initAddress fills a row with the default values.
func initAddress(r *windows.MibUnicastIpAddressRow) error {
	if err := initializeUnicastIpAddressEntry.Find(); err != nil {
		return err
	}
	initializeUnicastIpAddressEntry.Call(uintptr(unsafe.Pointer(r))) // returns nothing
	return nil
}

func createAddress(r *windows.MibUnicastIpAddressRow) error {
	return call(createUnicastIpAddressEntry, r)
}
func renewAddress(r *windows.MibUnicastIpAddressRow) error { return call(setUnicastIpAddressEntry, r) }
func deleteAddress(r *windows.MibUnicastIpAddressRow) error {
	return call(deleteUnicastIpAddressEntry, r)
}

//go:build !wine

package vip

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
)

// The calls that change the table of addresses. What they return is not believed: their callers read the table.

var (
	initializeUnicastIpAddressEntry = iphlpapi.NewProc("InitializeUnicastIpAddressEntry")
	createUnicastIpAddressEntry     = iphlpapi.NewProc("CreateUnicastIpAddressEntry")
	setUnicastIpAddressEntry        = iphlpapi.NewProc("SetUnicastIpAddressEntry")
	deleteUnicastIpAddressEntry     = iphlpapi.NewProc("DeleteUnicastIpAddressEntry")
)

// call passes a row to Windows.
func call(p *windows.LazyProc, r *windows.MibUnicastIpAddressRow) error {
	if err := p.Find(); err != nil {
		return err
	}
	if code, _, _ := p.Call(uintptr(unsafe.Pointer(r))); code != 0 {
		return fmt.Errorf("%s: %w", p.Name, windows.Errno(code))
	}
	return nil
}

// initAddress gives a row the values that stand for no change.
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

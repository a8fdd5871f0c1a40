package vip

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// The measurement is stored in the registry, because it describes the machine and may be taken before a node
// is set up.
const (
	expiryDelayKey   = `SOFTWARE\had`
	expiryDelayValue = "lifetime" // version of Windows and longest delay: "10.0.20348 70ms"
)

// windowsVersion returns the Windows version without the monthly update level. A measurement is valid only
// for the version on which it was taken.
func windowsVersion() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

// LoadExpiryDelay returns the stored measurement. A missing measurement is not an error.
func LoadExpiryDelay() (ExpiryDelay, error) {
	l := ExpiryDelay{NeedsMeasurement: true}
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, expiryDelayKey, registry.QUERY_VALUE)
	if err == nil {
		defer k.Close()
		var text, on, most string
		if text, _, err = k.GetStringValue(expiryDelayValue); err == nil {
			_, err = fmt.Sscan(text, &on, &most)
		}
		if err == nil {
			l.Max, err = time.ParseDuration(most)
		}
		l.Measured = err == nil && on == windowsVersion()
	}
	if errors.Is(err, registry.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("reading from the registry how late addresses are removed: %w", err)
	}
	return l, nil
}

// SaveExpiryDelay stores a measurement. Zero deletes the stored one.
func SaveExpiryDelay(most time.Duration) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, expiryDelayKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	if most > 0 {
		return k.SetStringValue(expiryDelayValue, windowsVersion()+" "+most.String())
	}
	if err := k.DeleteValue(expiryDelayValue); !errors.Is(err, registry.ErrNotExist) {
		return err
	}
	return nil
}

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
	version, maxDelay, err := readMeasurement()
	if errors.Is(err, registry.ErrNotExist) {
		return ExpiryDelay{NeedsMeasurement: true}, nil
	}
	if err != nil {
		return ExpiryDelay{NeedsMeasurement: true},
			fmt.Errorf("reading the measured address expiry delay from the registry: %w", err)
	}
	return ExpiryDelay{NeedsMeasurement: true, Measured: version == windowsVersion(), Max: maxDelay}, nil
}

func readMeasurement() (version string, maxDelay time.Duration, err error) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, expiryDelayKey, registry.QUERY_VALUE)
	if err != nil {
		return "", 0, err
	}
	defer k.Close()
	text, _, err := k.GetStringValue(expiryDelayValue)
	if err != nil {
		return "", 0, err
	}
	var duration string
	if _, err := fmt.Sscan(text, &version, &duration); err != nil {
		return "", 0, err
	}
	maxDelay, err = time.ParseDuration(duration)
	return version, maxDelay, err
}

// SaveExpiryDelay stores a measurement. Zero deletes the stored one.
func SaveExpiryDelay(maxDelay time.Duration) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, expiryDelayKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	if maxDelay > 0 {
		return k.SetStringValue(expiryDelayValue, windowsVersion()+" "+maxDelay.String())
	}
	if err := k.DeleteValue(expiryDelayValue); !errors.Is(err, registry.ErrNotExist) {
		return err
	}
	return nil
}

package vip

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// The result is about the machine and not about the node, which may not exist yet. So it is in the registry.
const (
	key   = `SOFTWARE\had`
	value = "lifetime" // version of Windows and longest delay: "10.0.20348 70ms"
)

// build is the version of Windows, without its monthly updates. Another one may behave differently.
func build() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

// LoadExpiryDelay returns the result of the last measurement.
func LoadExpiryDelay() (ExpiryDelay, error) {
	l := ExpiryDelay{NeedsMeasurement: true}
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, key, registry.QUERY_VALUE)
	if err == nil {
		defer k.Close()
		var text, on, most string
		if text, _, err = k.GetStringValue(value); err == nil {
			_, err = fmt.Sscan(text, &on, &most)
		}
		if err == nil {
			l.Max, err = time.ParseDuration(most)
		}
		l.Measured = err == nil && on == build()
	}
	if errors.Is(err, registry.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("reading from the registry how late addresses are removed: %w", err)
	}
	return l, nil
}

// SaveExpiryDelay keeps a measurement; zero: there is none.
func SaveExpiryDelay(most time.Duration) error {
	k, _, err := registry.CreateKey(registry.LOCAL_MACHINE, key, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer k.Close()
	if most > 0 {
		return k.SetStringValue(value, build()+" "+most.String())
	}
	if err := k.DeleteValue(value); !errors.Is(err, registry.ErrNotExist) {
		return err
	}
	return nil
}

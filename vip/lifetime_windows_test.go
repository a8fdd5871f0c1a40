package vip

import (
	"testing"
	"time"

	"golang.org/x/sys/windows/registry"
)

func TestTheResultIsOfThisWindows(t *testing.T) {
	check := func(when string, want Lateness) {
		t.Helper()
		if got, err := Of(); got != want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", when, got, err, want)
		}
	}
	keep := func(most time.Duration) {
		t.Helper()
		if err := Keep(most); err != nil {
			t.Error(err)
		}
	}
	keep(0)
	check("never measured", Lateness{Own: true})
	keep(70 * time.Millisecond)
	check("measured", Lateness{Own: true, Measured: true, Most: 70 * time.Millisecond})
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, key, registry.SET_VALUE)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.SetStringValue(value, "6.3.9600 70ms"); err != nil {
		t.Fatal(err)
	}
	check("measured on another version", Lateness{Own: true, Most: 70 * time.Millisecond})
	keep(0)
	check("measured again, without a result", Lateness{Own: true})
}

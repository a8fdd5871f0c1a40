package vip

import (
	"strings"
	"testing"
	"time"
)

func TestDescribe(t *testing.T) {
	w := newFixture(t)
	if err := w.m1.Add(w.v4, time.Minute); err != nil {
		t.Fatal(err)
	}
	text, err := w.m1.Describe()
	if err != nil {
		t.Fatal(err)
	}
	t.Log(text)
	for _, want := range []string{w.v4.Address.Addr().String() + "/32  by had, for ", "\nlo  ", " on "} {
		if !strings.Contains("\n"+text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

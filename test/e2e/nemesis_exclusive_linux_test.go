package e2e

import (
	"testing"
	"time"
)

func TestTotalOverlap(t *testing.T) {
	ms := func(from, to int) runInterval {
		return runInterval{from: time.Duration(from) * time.Millisecond, to: time.Duration(to) * time.Millisecond}
	}
	for name, c := range map[string]struct {
		list []runInterval
		want int
	}{
		"none":                      {nil, 0},
		"one after the other":       {[]runInterval{ms(0, 10), ms(10, 20), ms(25, 30)}, 0},
		"beside":                    {[]runInterval{ms(0, 10), ms(7, 20)}, 3},
		"within, twice":             {[]runInterval{ms(0, 100), ms(10, 20), ms(30, 35)}, 15},
		"three count once":          {[]runInterval{ms(0, 10), ms(0, 10), ms(2, 12)}, 10},
		"in whatever order is read": {[]runInterval{ms(50, 60), ms(0, 55)}, 5},
	} {
		if got := totalOverlap(c.list); got != time.Duration(c.want)*time.Millisecond {
			t.Errorf("%s: %s, want %d ms", name, got, c.want)
		}
	}
}

package lab

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// answersAt returns answers to probes sent at the given times in milliseconds, each received delay
// microseconds later.
func answersAt(delay int, sent ...int) (out []answer) {
	for _, ms := range sent {
		s := time.Duration(ms) * time.Millisecond
		out = append(out, answer{s, s + time.Duration(delay)*time.Microsecond, answeredARP})
	}
	return out
}

// steps returns from, from+step and so on, up to and including to.
func steps(from, to, step int) (out []int) {
	for ; from <= to; from += step {
		out = append(out, from)
	}
	return out
}

func TestOnlyProvenOverlapIsCounted(t *testing.T) {
	a := netip.MustParseAddr("198.18.0.100")
	const delay = 100
	stuck := answersAt(delay, steps(0, 100, 4)...) // The later answers are stuck in a queue until 300ms.
	for _, s := range steps(104, 300, 4) {
		stuck = append(stuck, answer{time.Duration(s) * time.Millisecond,
			300*time.Millisecond + time.Duration(s)*time.Microsecond, answeredARP})
	}
	slow := answersAt(50_000, steps(0, 200, 4)...)
	for name, tc := range map[string]struct {
		a, b []answer
		want time.Duration
	}{
		"one after the other": {answersAt(delay, steps(0, 100, 4)...), answersAt(delay, steps(104, 200, 4)...), 0},
		"the second was asked before the first answered its last": {answersAt(3000, steps(0, 100, 4)...),
			answersAt(3000, steps(102, 200, 4)...), 0},
		"both at a time": {answersAt(delay, steps(0, 100, 4)...),
			answersAt(delay, steps(60, 200, 4)...), 39_900 * time.Microsecond},
		"one within the other": {answersAt(delay, steps(0, 200, 4)...), answersAt(delay, steps(60, 80, 4)...),
			19_900 * time.Microsecond},
		"a single answer within the other": {answersAt(delay, steps(0, 200, 4)...), answersAt(delay, 60),
			100 * time.Microsecond},
		"single answers of both": {answersAt(delay, 10), answersAt(delay, 10), 0},
		"there and back": {append(answersAt(delay, steps(0, 100, 4)...), answersAt(delay, steps(200, 300, 4)...)...),
			answersAt(delay, steps(104, 196, 4)...), 0},
		"there and back, with a queue held up": {stuck, answersAt(delay, steps(104, 290, 4)...), 0},
		"a lost answer does not hide an overlap": {answersAt(delay, 0, 4, 8, 20, 24, 28, 32, 36, 40),
			answersAt(delay, 0, 4, 8, 12, 28, 32, 36, 40), 39_900 * time.Microsecond},
		"a slow node":               {slow, answersAt(delay, steps(100, 300, 4)...), 99_900 * time.Microsecond},
		"a slow node gives it away": {slow, answersAt(delay, steps(251, 300, 4)...), 0},
	} {
		t.Run(name, func(t *testing.T) {
			as := answerLog{}
			for i := range max(len(tc.a), len(tc.b)) {
				for node, list := range map[string][]answer{"a": tc.a, "b": tc.b} {
					if i < len(list) {
						as.add(nodeAddr{node, a}, list[i].sent, list[i].received, answeredARP)
					}
				}
			}
			r := as.report([]netip.Addr{a}, time.Now(), 0, time.Second, 20*time.Millisecond)
			if r.TotalOverlap != tc.want {
				t.Errorf("overlap %s, want %s: %+v", r.TotalOverlap, tc.want, r.Overlaps)
			}
		})
	}
}

func TestAnswerLogSortsByProbeTime(t *testing.T) {
	as, k := answerLog{}, nodeAddr{"a", netip.MustParseAddr("198.18.0.100")}
	for _, s := range []time.Duration{3, 1, 2, 1} {
		as.add(k, s, s+10, answeredARP)
	}
	as.add(k, 2, 99, answeredEcho)
	got := as[k]
	want := []answer{
		{sent: 1, received: 11, kinds: answeredARP},
		{sent: 2, received: 12, kinds: answeredARP | answeredEcho},
		{sent: 3, received: 13, kinds: answeredARP},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

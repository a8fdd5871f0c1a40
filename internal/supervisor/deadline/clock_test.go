package deadline

import (
	"testing"
	"time"

	"hacluster/resources"
)

func at(ms int) time.Time {
	return time.Unix(1_000_000, 0).UTC().Add(time.Duration(ms) * time.Millisecond)
}

func until(ms int) Message {
	ns := at(ms).UnixNano()
	return Message{Until: &ns}
}

func nothingHeld() Message {
	ns := int64(0)
	return Message{Until: &ns}
}

// before is what is known of a lease without its list: a watchdog is armed.
func before(ms int) Estate { return Estate{Lease: at(ms), Watchdog: 10 * time.Second} }

// step is a Message that comes, or a look at the clock, at an instant.
type step struct {
	ms               int
	say              *Message
	release, restart bool // expected of a look
}

func say(ms int, w Message) step { return step{ms: ms, say: &w} }

func TestSupervisorsClock(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps []step
	}{
		{"nothing is due before the end of the lease", []step{say(0, until(1400)), {ms: 1399}}},
		{"everything goes at the end of the lease", []step{say(0, until(1400)), {ms: 1400, release: true}}},
		{"an agent that says nothing when its lease has ended is killed",
			[]step{say(0, until(1400)), {ms: 1400, release: true}, {ms: 1899}, {ms: 1900, restart: true}}},
		{"an agent that speaks when its lease has ended is not",
			[]step{say(0, until(1400)), {ms: 1400, release: true}, say(1410, Message{}), {ms: 1900}}},
		{"it is released once for one lease", []step{say(0, until(1400)), {ms: 1400, release: true}, {ms: 1500}}},
		{"a renewed lease moves the end", []step{say(0, until(1400)), say(200, until(1600)), {ms: 1400},
			{ms: 1600, release: true}}},
		{"an agent that holds nothing has no end", []step{say(0, until(1400)), say(200, nothingHeld()), {ms: 1400}}},
		{"a Message without a deadline leaves it as it is",
			[]step{say(0, until(1400)), say(1300, Message{}), {ms: 1400, release: true}}},
		{"a new lease after a release has an end again",
			[]step{say(0, until(1400)), {ms: 1400, release: true}, say(1500, until(2900)), {ms: 2900, release: true}}},
		{"what a late look finds is done all the same",
			[]step{say(0, until(1400)), {ms: 60000, release: true}, {ms: 60500, restart: true}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := Clock{}
			k.Started(at(0))
			for _, s := range c.steps {
				if s.say != nil {
					k.Receive(*s.say, at(s.ms))
					continue
				}
				v := k.Due(at(s.ms))
				if v.Release != s.release || v.Restart != s.restart {
					t.Errorf("at %d ms: release %v, restart %v; want %v, %v", s.ms, v.Release, v.Restart, s.release, s.restart)
				}
				if !v.Next.After(at(s.ms)) {
					t.Errorf("at %d ms: next look at %v is not later", s.ms, v.Next)
				}
			}
		})
	}
}

// A restart of the agent must not move the end of the lease: the new one has to renew it itself.
func TestRestartKeepsTheDeadline(t *testing.T) {
	k := Clock{}
	k.Started(at(0))
	k.Receive(until(1400), at(0))
	k.Started(at(1000))
	if v := k.Due(at(1400)); !v.Release {
		t.Error("the lease of the former agent ended without a release")
	}
}

// An agent cannot call off what was told before it was started, unless it has a lease: it may not know what runs.
func TestOnlyALeaseCallsOffWhatAFormerAgentTold(t *testing.T) {
	for name, begin := range map[string]func(k *Clock){
		"the agent died": func(k *Clock) { k.Receive(until(1400), at(0)); k.Started(at(100)) },
		"and so did its supervisor": func(k *Clock) {
			k.Inherit(Estate{Held: &Held{Until: at(1400).UnixNano()}},
				at(0))
			k.Started(at(100))
		},
		"and then the next agent died": func(k *Clock) {
			k.Inherit(Estate{Held: &Held{Until: at(1400).UnixNano()}}, at(0))
			k.Started(at(100))
			k.Receive(nothingHeld(), at(110))
			k.Started(at(120))
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := Clock{}
			k.Started(at(0))
			begin(&k)
			renewed := k
			k.Receive(nothingHeld(), at(200))
			if v := k.Due(at(1400)); !v.Release {
				t.Error("an agent that knows of nothing called the deadline off")
			}
			k.Released(at(1400), false, at(1410))
			if v := k.Due(at(2500)); v.Release || v.Restart {
				t.Errorf("%+v: it said that nothing is held, and need not know of the end of that lease", v)
			}
			if why := k.Starving(at(60000), time.Second, 0); why != "" {
				t.Error("the watchdog starves:", why)
			}
			renewed.Receive(until(3000), at(300))
			if v := renewed.Due(at(1400)); v.Release {
				t.Error("released under the lease of the next agent")
			}
			renewed.Receive(nothingHeld(), at(1500))
			if v := renewed.Due(at(3000)); v.Release {
				t.Error("released although nothing was held")
			}
		})
	}
}

// S2: what an agent reported is killed at the end of its lease, whether the next one knows of it or not.
func TestTheListOfAFormerAgentStaysInForce(t *testing.T) {
	a, b := resources.Spec{Name: "a"}, resources.Spec{Name: "b"}
	list := func(ms int, all ...resources.Spec) Message {
		m := until(ms)
		m.Kill = &all
		return m
	}
	for name, c := range map[string]struct {
		do   func(k *Clock)
		want int
	}{
		"the agent died": {func(k *Clock) { k.Receive(list(1400, a), at(0)); k.Started(at(100)) }, 1},
		"and so did the next one": {func(k *Clock) {
			k.Receive(list(1400, a),
				at(0))
			k.Started(at(100))
			k.Started(at(200))
		}, 1},
		"the next one knows more": {func(k *Clock) {
			k.Receive(list(1400, a),
				at(0))
			k.Started(at(100))
			k.Receive(Message{Kill: &[]resources.Spec{a, b}}, at(200))
		}, 2},
		"the next one has a lease": {func(k *Clock) {
			k.Receive(list(1000, a, b),
				at(0))
			k.Started(at(100))
			k.Receive(list(1400, b), at(200))
		}, 1},
		"both were killed": {func(k *Clock) {
			k.Inherit(Estate{Held: &Held{Until: at(1400).UnixNano(), Kill: []resources.Spec{a}}}, at(0))
			k.Started(at(100))
		}, 1},
	} {
		var k Clock
		k.Started(at(0))
		c.do(&k)
		if v := k.Due(at(1400)); !v.Release || len(v.Kill) != c.want {
			t.Errorf("%s: %+v, want %d to kill", name, v, c.want)
		}
	}
}

// Whether another agent is started, and when.
func TestStarts(t *testing.T) {
	type end struct {
		code int
		ran  time.Duration
		then After
		in   time.Duration
	}
	for name, c := range map[string]struct {
		before bool // the previous supervisor ended because of the store
		ends   []end
	}{
		"it keeps dying": {false, []end{{3, 0, StartAgain, 0}, {3, 0, StartAgain, minPause},
			{Unstarted, 0, StartAgain, 2 * minPause}}},
		"it ran for long": {false, []end{{3, 0, StartAgain, 0}, {3, 0, StartAgain, minPause},
			{3, time.Minute, StartAgain, 0}}},
		"a restart would not help": {false, []end{{78, time.Minute, End, 0}}},
		"its store cannot be written": {false, []end{{74, time.Minute, StartAgain, brokenPause},
			{74, 0, StartAgain, 2 * brokenPause},
			{74, 0, Renew, 0}}},
		"nor could it before": {true, []end{{74, time.Minute, StartAgain, maxPause}, {74, 0, Renew, 0}}},
		"the store is well again": {true, []end{{74, 0, StartAgain, maxPause}, {3, time.Minute, StartAgain, 0},
			{74, 0, StartAgain, brokenPause}}},
	} {
		s := Starts{Final: []int{78}, Broken: 74, Renewed: true}
		if c.before {
			s.StoreBroken()
		}
		for i, e := range c.ends {
			if then, in := s.Ended(e.code, e.ran); then != e.then || in != e.in {
				t.Errorf("%s: after end %d: %v in %s, want %v in %s", name, i+1, then, in, e.then, e.in)
			}
		}
	}
}

// What cannot be proven gone at the end of the lease is tried again until it can, or the agent has another lease.
func TestReleaseIsTriedAgain(t *testing.T) {
	k := Clock{}
	k.Started(at(0))
	k.Receive(until(1400), at(0))
	for ms := 1400; ms < 5000; ms += 1000 {
		if v := k.Due(at(ms)); !v.Release || v.Again != (ms > 1400) {
			t.Errorf("at %d ms: %+v", ms, v)
		}
		k.Released(at(1400), false, at(ms))
		if next := k.Next(); next.After(at(ms + 1000)) {
			t.Errorf("at %d ms: next look at %v", ms, next)
		}
		k.Receive(Message{}, at(ms)) // the agent lives, and has nothing to say about it
	}
	k.Receive(until(9000), at(5000))
	k.Released(at(1400), false, at(5100)) // of the lease before
	if v := k.Due(at(6200)); v.Release {
		t.Error("released under a new lease")
	}
	if v := k.Due(at(9000)); !v.Release {
		t.Error("not released at its end")
	}
	k.Released(at(9000), true, at(9001))
	if v := k.Due(at(20000)); v.Release {
		t.Error("released again although it was proven")
	}
}

// A watchdog starves only where something may live on past its lease.
func TestWhenTheWatchdogStarves(t *testing.T) {
	const patience, quiet = 5 * time.Second, time.Second
	for name, c := range map[string]struct {
		set    func(k *Clock)
		ms     int
		silent time.Duration
		want   bool
	}{
		"nothing is held, whatever the agent does": {func(k *Clock) { k.Receive(nothingHeld(), at(0)) },
			60000, time.Hour, false},
		"the lease runs": {func(k *Clock) { k.Receive(until(1400), at(0)) }, 1399, quiet, false},
		"the lease runs, and the act loop makes no progress": {func(k *Clock) { k.Receive(until(99000), at(0)) }, 50000,
			Stale + 1, true},
		"the lease has ended just now": {func(k *Clock) { k.Receive(until(1400), at(0)); k.Due(at(1400)) },
			6399, time.Hour, true},
		"the lease has ended just now, and the agent speaks": {
			func(k *Clock) { k.Receive(until(1400), at(0)); k.Due(at(1400)) },
			6399, quiet, false},
		"the proof is missing for too long": {
			func(k *Clock) { k.Receive(until(1400), at(0)); k.Due(at(1400)); k.Released(at(1400), false, at(1500)) },
			6400, quiet, true},
		"the clock itself is paused": {func(k *Clock) { k.Receive(until(1400), at(0)) }, 6400, quiet, true},
		"it is proven gone": {
			func(k *Clock) { k.Receive(until(1400), at(0)); k.Due(at(1400)); k.Released(at(1400), true, at(1500)) }, 60000,
			time.Hour, false},
		"the agent says later that nothing is held": {
			func(k *Clock) { k.Receive(until(1400), at(0)); k.Due(at(1400)); k.Receive(nothingHeld(), at(9000)) }, 9001, quiet,
			false},
		"a lease from before this supervisor runs": {func(k *Clock) { k.Inherit(before(1400), at(0)) }, 1399, time.Hour,
			false},
		"its agent has a moment to speak": {func(k *Clock) { k.Inherit(before(1400), at(0)) }, 6399, time.Hour,
			false},
		"and no more": {func(k *Clock) { k.Inherit(before(1400), at(0)) }, 6400, quiet, true},
		"it says that nothing is held": {func(k *Clock) {
			k.Inherit(before(1400), at(0))
			k.Receive(nothingHeld(),
				at(2000))
		},
			60000, time.Hour, false},
		"nobody was here before": {func(k *Clock) { k.Inherit(Estate{}, at(0)) }, 60000, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			k := Clock{}
			k.Started(at(0))
			c.set(&k)
			if why := k.Starving(at(c.ms), patience, c.silent); (why != "") != c.want {
				t.Errorf("starving %q, want %v", why, c.want)
			}
		})
	}
}

// What a lease from before this supervisor covered is not known here: it ends without a release of ours.
func TestAnInheritedLeaseFiresNothing(t *testing.T) {
	k := Clock{}
	k.Started(at(0))
	k.Inherit(before(1400), at(0))
	if v := k.Due(at(1400)); v.Release || v.Restart || !v.Next.After(at(1400)) {
		t.Errorf("%+v", v)
	}
	k.Receive(until(1400), at(1500)) // the agent knows what it holds
	if v := k.Due(at(1500)); !v.Release {
		t.Error("not released when it was known what is held")
	}
}

// The gate counts no suspend: after one the supervisor does not wait for the time of the backup.
func TestTheBackupOfTheGateComesAtOnceAfterASuspend(t *testing.T) {
	for _, suspended := range []bool{true, false} {
		k := Clock{Suspended: func(d time.Duration) bool { return d == time.Hour && suspended }}
		k.Started(at(0))
		w := until(3400)
		w.Lease, w.Slept = at(1400).UnixNano(), time.Hour
		k.Receive(w, at(500))
		if next := k.Next(); !next.Equal(at(1400)) {
			t.Errorf("looks again at %v", next)
		}
		if v := k.Due(at(1500)); v.Release != suspended {
			t.Errorf("suspended %v: released %v", suspended, v.Release)
		}
		if v := k.Due(at(3400)); v.Release == suspended {
			t.Errorf("suspended %v: released %v at the time of the backup", suspended, v.Release)
		}
	}
}

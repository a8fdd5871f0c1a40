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

// leaseWithoutHeldFile returns a predecessor that left only a lease file and an armed watchdog.
func leaseWithoutHeldFile(ms int) Predecessor {
	return Predecessor{Lease: at(ms), WatchdogTimeout: 10 * time.Second}
}

// step is the arrival of a message or, if message is nil, a call of Step.
type step struct {
	ms               int
	message          *Message
	release, restart bool // the expected result of Step
}

func receive(ms int, w Message) step { return step{ms: ms, message: &w} }

func TestTrackerStep(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps []step
	}{
		{"nothing is due before the end of the lease", []step{receive(0, until(1400)), {ms: 1399}}},
		{"everything goes at the end of the lease", []step{receive(0, until(1400)), {ms: 1400, release: true}}},
		{"an agent that does not respond to the expiry is killed",
			[]step{receive(0, until(1400)), {ms: 1400, release: true}, {ms: 1899}, {ms: 1900, restart: true}}},
		{"an agent that responds to the expiry is not killed",
			[]step{receive(0, until(1400)), {ms: 1400, release: true}, receive(1410, Message{}), {ms: 1900}}},
		{"it is released once for one lease", []step{receive(0, until(1400)), {ms: 1400, release: true}, {ms: 1500}}},
		{"a renewed lease moves the end", []step{receive(0, until(1400)), receive(200, until(1600)), {ms: 1400},
			{ms: 1600, release: true}}},
		{"an agent that holds nothing has no end", []step{receive(0, until(1400)), receive(200, nothingHeld()), {ms: 1400}}},
		{"a Message without a deadline leaves it as it is",
			[]step{receive(0, until(1400)), receive(1300, Message{}), {ms: 1400, release: true}}},
		{"a new lease after a release has an end again",
			[]step{receive(0, until(1400)), {ms: 1400, release: true}, receive(1500, until(2900)), {ms: 2900, release: true}}},
		{"a late wakeup still releases",
			[]step{receive(0, until(1400)), {ms: 60000, release: true}, {ms: 60500, restart: true}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			tracker := Tracker{}
			tracker.AgentStarted(at(0))
			for _, s := range c.steps {
				if s.message != nil {
					tracker.Receive(*s.message, at(s.ms))
					continue
				}
				task := tracker.Step(at(s.ms))
				if task.Release != s.release || task.RestartAgent != s.restart {
					t.Errorf("at %d ms: release %v, restart %v; want %v, %v", s.ms, task.Release, task.RestartAgent, s.release, s.restart)
				}
				if !task.Next.After(at(s.ms)) {
					t.Errorf("at %d ms: next wakeup at %v is not later", s.ms, task.Next)
				}
			}
		})
	}
}

// A restart of the agent must not move the deadline. The new agent has to renew the lease itself.
func TestRestartKeepsTheDeadline(t *testing.T) {
	tracker := Tracker{}
	tracker.AgentStarted(at(0))
	tracker.Receive(until(1400), at(0))
	tracker.AgentStarted(at(1000))
	if task := tracker.Step(at(1400)); !task.Release {
		t.Error("the lease of the former agent ended without a release")
	}
}

// An agent without a lease may not know what is running.
func TestOnlyNewLeaseCancelsInheritedDeadline(t *testing.T) {
	for name, begin := range map[string]func(tracker *Tracker){
		"the agent died": func(tracker *Tracker) { tracker.Receive(until(1400), at(0)); tracker.AgentStarted(at(100)) },
		"and so did its supervisor": func(tracker *Tracker) {
			tracker.Inherit(Predecessor{Held: &Held{Until: at(1400).UnixNano()}}, at(0))
			tracker.AgentStarted(at(100))
		},
		"and then the next agent died": func(tracker *Tracker) {
			tracker.Inherit(Predecessor{Held: &Held{Until: at(1400).UnixNano()}}, at(0))
			tracker.AgentStarted(at(100))
			tracker.Receive(nothingHeld(), at(110))
			tracker.AgentStarted(at(120))
		},
	} {
		t.Run(name, func(t *testing.T) {
			tracker := Tracker{}
			tracker.AgentStarted(at(0))
			begin(&tracker)
			renewed := tracker
			tracker.Receive(nothingHeld(), at(200))
			if task := tracker.Step(at(1400)); !task.Release {
				t.Error("an agent that knows of nothing called the deadline off")
			}
			tracker.RecordRelease(at(1400), false, at(1410))
			if task := tracker.Step(at(2500)); task.Release || task.RestartAgent {
				t.Errorf("%+v: it said that nothing is held, and need not know of the end of that lease", task)
			}
			if why := tracker.WatchdogResetReason(at(60000), time.Second, 0); why != "" {
				t.Error("the watchdog starves:", why)
			}
			renewed.Receive(until(3000), at(300))
			if task := renewed.Step(at(1400)); task.Release {
				t.Error("released under the lease of the next agent")
			}
			renewed.Receive(nothingHeld(), at(1500))
			if task := renewed.Step(at(3000)); task.Release {
				t.Error("released although nothing was held")
			}
		})
	}
}

// S2: the resources that an agent reported are killed at its deadline, even if the next agent does not know
// them.
func TestKillListSurvivesAgentRestart(t *testing.T) {
	a, b := resources.Spec{Name: "a"}, resources.Spec{Name: "b"}
	list := func(ms int, all ...resources.Spec) Message {
		m := until(ms)
		m.Kill = &all
		return m
	}
	for name, c := range map[string]struct {
		do   func(tracker *Tracker)
		want int
	}{
		"the agent died": {func(tracker *Tracker) { tracker.Receive(list(1400, a), at(0)); tracker.AgentStarted(at(100)) }, 1},
		"and so did the next one": {func(tracker *Tracker) {
			tracker.Receive(list(1400, a), at(0))
			tracker.AgentStarted(at(100))
			tracker.AgentStarted(at(200))
		}, 1},
		"the next one knows more": {func(tracker *Tracker) {
			tracker.Receive(list(1400, a), at(0))
			tracker.AgentStarted(at(100))
			tracker.Receive(Message{Kill: &[]resources.Spec{a, b}}, at(200))
		}, 2},
		"the next one has a lease": {func(tracker *Tracker) {
			tracker.Receive(list(1000, a, b), at(0))
			tracker.AgentStarted(at(100))
			tracker.Receive(list(1400, b), at(200))
		}, 1},
		"both were killed": {func(tracker *Tracker) {
			tracker.Inherit(Predecessor{Held: &Held{Until: at(1400).UnixNano(), Kill: []resources.Spec{a}}}, at(0))
			tracker.AgentStarted(at(100))
		}, 1},
	} {
		var tracker Tracker
		tracker.AgentStarted(at(0))
		c.do(&tracker)
		if task := tracker.Step(at(1400)); !task.Release || len(task.Kill) != c.want {
			t.Errorf("%s: %+v, want %d to kill", name, task, c.want)
		}
	}
}

func TestRestartPolicyDecisions(t *testing.T) {
	type end struct {
		code int
		ran  time.Duration
		then RestartDecision
		in   time.Duration
	}
	for name, c := range map[string]struct {
		before bool // whether the previous supervisor exited after store failures
		ends   []end
	}{
		"it keeps dying": {false, []end{{3, 0, RestartAgent, 0}, {3, 0, RestartAgent, minRestartDelay},
			{NoExitCode, 0, RestartAgent, 2 * minRestartDelay}}},
		"it ran for long": {false, []end{{3, 0, RestartAgent, 0}, {3, 0, RestartAgent, minRestartDelay},
			{3, time.Minute, RestartAgent, 0}}},
		"a restart would not help": {false, []end{{78, time.Minute, Exit, 0}}},
		"its store cannot be written": {false, []end{{74, time.Minute, RestartAgent, storeFailureDelay},
			{74, 0, RestartAgent, 2 * storeFailureDelay},
			{74, 0, RestartSupervisor, 0}}},
		"nor could it before": {true, []end{{74, time.Minute, RestartAgent, maxRestartDelay}, {74, 0, RestartSupervisor, 0}}},
		"the store has recovered": {true, []end{{74, 0, RestartAgent, maxRestartDelay}, {3, time.Minute, RestartAgent, 0},
			{74, 0, RestartAgent, storeFailureDelay}}},
	} {
		s := RestartPolicy{FatalCodes: []int{78}, StoreFailureCode: 74, CanRestartSupervisor: true}
		if c.before {
			s.InheritStoreFailure()
		}
		for i, e := range c.ends {
			if then, in := s.AgentExited(e.code, e.ran); then != e.then || in != e.in {
				t.Errorf("%s: after end %d: %v in %s, want %v in %s", name, i+1, then, in, e.then, e.in)
			}
		}
	}
}

// A release is retried until it is confirmed or the agent has another lease.
func TestFailedReleaseIsRetried(t *testing.T) {
	tracker := Tracker{}
	tracker.AgentStarted(at(0))
	tracker.Receive(until(1400), at(0))
	for ms := 1400; ms < 5000; ms += 1000 {
		if task := tracker.Step(at(ms)); !task.Release || task.IsRetry != (ms > 1400) {
			t.Errorf("at %d ms: %+v", ms, task)
		}
		tracker.RecordRelease(at(1400), false, at(ms))
		if next := tracker.NextWakeup(); next.After(at(ms + 1000)) {
			t.Errorf("at %d ms: next wakeup at %v", ms, next)
		}
		tracker.Receive(Message{}, at(ms)) // The agent is alive, but reports no new deadline.
	}
	tracker.Receive(until(9000), at(5000))
	tracker.RecordRelease(at(1400), false, at(5100)) // a late result for the previous lease
	if task := tracker.Step(at(6200)); task.Release {
		t.Error("released under a new lease")
	}
	if task := tracker.Step(at(9000)); !task.Release {
		t.Error("not released at its end")
	}
	tracker.RecordRelease(at(9000), true, at(9001))
	if task := tracker.Step(at(20000)); task.Release {
		t.Error("released again although it was proven")
	}
}

// The machine is reset only if something may outlive its lease.
func TestWatchdogResetReason(t *testing.T) {
	const patience, quiet = 5 * time.Second, time.Second
	for name, c := range map[string]struct {
		set    func(tracker *Tracker)
		ms     int
		silent time.Duration
		want   bool
	}{
		"nothing is held, whatever the agent does": {func(tracker *Tracker) { tracker.Receive(nothingHeld(), at(0)) },
			60000, time.Hour, false},
		"the lease runs": {func(tracker *Tracker) { tracker.Receive(until(1400), at(0)) }, 1399, quiet, false},
		"the lease runs, and the act loop makes no progress": {func(tracker *Tracker) { tracker.Receive(until(99000), at(0)) }, 50000,
			StallTimeout + 1, true},
		"the lease has ended just now": {func(tracker *Tracker) { tracker.Receive(until(1400), at(0)); tracker.Step(at(1400)) },
			6399, time.Hour, true},
		"the lease has ended just now, and the agent speaks": {
			func(tracker *Tracker) { tracker.Receive(until(1400), at(0)); tracker.Step(at(1400)) },
			6399, quiet, false},
		"the proof is missing for too long": {
			func(tracker *Tracker) {
				tracker.Receive(until(1400), at(0))
				tracker.Step(at(1400))
				tracker.RecordRelease(at(1400), false, at(1500))
			},
			6400, quiet, true},
		"the clock itself is paused": {func(tracker *Tracker) { tracker.Receive(until(1400), at(0)) }, 6400, quiet, true},
		"it is proven gone": {
			func(tracker *Tracker) {
				tracker.Receive(until(1400), at(0))
				tracker.Step(at(1400))
				tracker.RecordRelease(at(1400), true, at(1500))
			}, 60000,
			time.Hour, false},
		"the agent says later that nothing is held": {
			func(tracker *Tracker) {
				tracker.Receive(until(1400), at(0))
				tracker.Step(at(1400))
				tracker.Receive(nothingHeld(), at(9000))
			}, 9001, quiet,
			false},
		"a lease from before this supervisor runs": {func(tracker *Tracker) { tracker.Inherit(leaseWithoutHeldFile(1400), at(0)) }, 1399, time.Hour,
			false},
		"the new agent has the release timeout to report": {func(tracker *Tracker) { tracker.Inherit(leaseWithoutHeldFile(1400), at(0)) }, 6399, time.Hour,
			false},
		"no agent reports within the release timeout": {func(tracker *Tracker) { tracker.Inherit(leaseWithoutHeldFile(1400), at(0)) }, 6400, quiet, true},
		"it says that nothing is held": {func(tracker *Tracker) {
			tracker.Inherit(leaseWithoutHeldFile(1400), at(0))
			tracker.Receive(nothingHeld(), at(2000))
		},
			60000, time.Hour, false},
		"no predecessor": {func(tracker *Tracker) { tracker.Inherit(Predecessor{}, at(0)) }, 60000, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			tracker := Tracker{}
			tracker.AgentStarted(at(0))
			c.set(&tracker)
			if why := tracker.WatchdogResetReason(at(c.ms), patience, c.silent); (why != "") != c.want {
				t.Errorf("starving %q, want %v", why, c.want)
			}
		})
	}
}

// Without a held file, the supervisor does not know what the lease covered.
func TestLeaseWithoutHeldFileTriggersNoRelease(t *testing.T) {
	tracker := Tracker{}
	tracker.AgentStarted(at(0))
	tracker.Inherit(leaseWithoutHeldFile(1400), at(0))
	if task := tracker.Step(at(1400)); task.Release || task.RestartAgent || !task.Next.After(at(1400)) {
		t.Errorf("%+v", task)
	}
	tracker.Receive(until(1400), at(1500)) // The agent knows what it holds.
	if task := tracker.Step(at(1500)); !task.Release {
		t.Error("not released when it was known what is held")
	}
}

// The filter's timer stops during a suspend, so afterwards the supervisor must act at the actual expiry.
func TestSuspendCancelsBackupDelay(t *testing.T) {
	for _, suspended := range []bool{true, false} {
		tracker := Tracker{WasSuspendedSince: func(d time.Duration) bool { return d == time.Hour && suspended }}
		tracker.AgentStarted(at(0))
		w := until(3400)
		w.Lease, w.SuspendTime = at(1400).UnixNano(), time.Hour
		tracker.Receive(w, at(500))
		if next := tracker.NextWakeup(); !next.Equal(at(1400)) {
			t.Errorf("looks again at %v", next)
		}
		if task := tracker.Step(at(1500)); task.Release != suspended {
			t.Errorf("suspended %v: released %v", suspended, task.Release)
		}
		if task := tracker.Step(at(3400)); task.Release == suspended {
			t.Errorf("suspended %v: released %v at the time of the backup", suspended, task.Release)
		}
	}
}

package deadline

import (
	"testing"
	"time"

	"hacluster/resources"
)

func TestAFrozenServiceIsVerifiedUntilItsTimeout(t *testing.T) {
	end := time.Unix(1000, 0)
	until, none := end.UnixNano(), int64(0)
	specs := []resources.Spec{{Name: "tomcat", FreezeTimeout: time.Minute}, {Name: "script"}}
	var c Tracker
	c.AgentStarted(end)
	c.Receive(Message{Until: &until, Kill: &specs}, end)
	task := c.Step(end)
	if len(task.Freeze) != 1 || len(task.Kill) != 1 || task.Kill[0].Name != "script" || task.Recheck {
		t.Fatalf("at the end of the lease: %+v", task)
	}
	c.RecordRelease(end, true, end, task.Freeze...)
	if o, needed := c.ExecutorJob(end); !needed || o.Until != until {
		t.Errorf("a supervisor that exits leaves the service frozen: %+v", o)
	}

	// A new agent that does not know the service cannot cancel the timeout.
	c.AgentStarted(end)
	c.Receive(Message{Until: &none}, end)
	now := end.Add(RetryInterval)
	for ; now.Before(end.Add(time.Minute)); now = now.Add(RetryInterval) {
		if task = c.Step(now); !task.Recheck || len(task.Freeze) != 1 || len(task.Kill) != 0 {
			t.Fatalf("after %s: %+v", now.Sub(end), task)
		}
		if why := c.WatchdogResetReason(now, MinReleaseTimeout, time.Hour); why != "" {
			t.Fatalf("after %s the watchdog is not fed: %s", now.Sub(end), why)
		}
		c.RecordRelease(end, true, now, task.Freeze...)
	}
	if task = c.Step(now); len(task.Freeze) != 0 || len(task.Kill) != 1 || task.Kill[0].Name != "tomcat" {
		t.Fatalf("at the timeout: %+v", task)
	}
	c.RecordRelease(end, false, now)
	if c.WatchdogResetReason(now, MinReleaseTimeout, 0) != "" || c.WatchdogResetReason(now.Add(MinReleaseTimeout), MinReleaseTimeout, 0) == "" {
		t.Error("a kill that is not proven must stop the feeding of the watchdog, but only after the usual patience")
	}
}

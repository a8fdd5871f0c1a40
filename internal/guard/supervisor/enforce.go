package supervisor

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
	"hacluster/vip/stack"
)

// resetAlarm sets the alarm to the tracker's next wakeup.
func (s *Supervisor) resetAlarm() {
	s.mu.Lock()
	err := s.alarm.Set(s.tracker.NextWakeup()) // The lock keeps a stale time from replacing a newer one.
	s.mu.Unlock()
	if err != nil {
		s.Log.Error("failed to set the supervisor's timer", "err", err)
	}
}

// enforceDeadlines starts each task when it is due. It returns once ctx is canceled and no task is running.
// Tasks run concurrently, because during a slow kill the agent may acquire another lease, which may expire
// too.
func (s *Supervisor) enforceDeadlines(ctx context.Context, wakeups <-chan struct{}) {
	buf := make([]byte, maxMessageSize+1)
	done := make(chan struct{})
	canceled := ctx.Done() // nil after the cancellation
	tasks := 0
	for canceled != nil || tasks > 0 {
		select {
		case <-canceled:
			canceled = nil
		case <-done:
			tasks--
		case <-wakeups:
			task, process := s.nextTask(buf)
			s.resetAlarm()
			tasks++
			//safeguard:supervisor-waits-for-a-kill
			go s.runTask(task, process, done)
		}
	}
}

// runTask performs a task and then signals done. agent is the process that was running when the task became
// due.
func (s *Supervisor) runTask(task deadline.Task, agent *os.Process, done chan<- struct{}) {
	defer func() { done <- struct{}{} }()
	if task.Release {
		gone, frozen := s.release(task)
		if gone && len(task.Kill) > 0 {
			s.queueActions(Action{Killed: true, Reason: "the lease had expired", At: time.Now()})
		}
		s.mu.Lock()
		s.tracker.RecordRelease(task.Until, gone, clock.Now(), frozen...)
		s.mu.Unlock()
		s.resetAlarm()
	}
	if task.RestartAgent && agent != nil {
		s.Log.Error("the agent is unresponsive; killing and restarting it")
		_ = agent.Kill()
		s.reportAgentGone() // An agent that waits for a hung disk does not exit.
	}
}

// nextTask applies the queued messages, and returns the task that is due and the current agent process.
func (s *Supervisor) nextTask(buf []byte) (deadline.Task, *os.Process) {
	//safeguard:thaw-line-unread
	s.drainMessages(buf)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tracker.Step(clock.Now()), s.agent.process
}

// removeAllVIPs removes every VIP of this node. Tests replace it.
var removeAllVIPs = stack.Release

// release removes every VIP of this node and freezes or kills the exclusive resources. One failure does not
// stop the other steps. It returns the resources that are confirmed frozen, and whether everything else is
// confirmed gone.
func (s *Supervisor) release(task deadline.Task) (gone bool, frozen []resources.Spec) {
	startedAt := time.Now()

	// The steps run concurrently, because removing a VIP can wait for a kernel lock for seconds.
	var notKilled, notFrozen []Action
	var wg sync.WaitGroup
	//safeguard:supervisor-no-kill
	wg.Go(func() { notKilled = KillAll(task.Kill, clock.Now().Sub(task.Until), s.Log) })
	wg.Go(func() { frozen, notFrozen = freezeAll(task.Freeze, task.Until, s.Log) })
	if task.Recheck {
		for _, spec := range task.Kill {
			s.Log.Warn("killing a frozen service because freeze_timeout has passed", "group", spec.Group, "resource", spec.Name)
		}
		wg.Wait()
		return len(notKilled)+len(notFrozen) == 0, frozen
	}
	vipsGone := s.releaseVIPs(task, startedAt)
	if n := len(task.Kill) + len(task.Freeze); n > 0 {
		s.Log.Warn("the lease has expired; stopping or freezing the exclusive services", "resources", n)
	}
	wg.Wait()

	failures := slices.Concat(notKilled, notFrozen)
	for i := range failures {
		failures[i].Reason = "the lease has expired, and the service cannot be confirmed as stopped: " + failures[i].Reason
	}
	if !task.IsRetry { // Each action becomes an event, so report a failure only once.
		s.queueActions(failures...)
	}
	return vipsGone && len(failures) == 0, frozen
}

// releaseVIPs removes every VIP of this node, queues the result for the agent, and reports whether it succeeded.
func (s *Supervisor) releaseVIPs(task deadline.Task, startedAt time.Time) bool {
	vips, err := removeAllVIPs()
	if err != nil {
		s.Log.Error("failed to remove virtual IPs after the lease expired", "err", err)
		if !task.IsRetry {
			s.queueActions(Action{Reason: "failed to remove virtual IPs: " + err.Error(), At: time.Now()})
		}
	}
	var removed []netip.Addr
	var texts []string
	for _, v := range vips {
		removed = append(removed, v.Address.Addr())
		texts = append(texts, v.Address.Addr().String())
	}
	if len(removed) > 0 {
		list := strings.Join(texts, " ")
		s.Log.Warn("removed virtual IPs because the lease has expired", "addresses", list)
		s.queueActions(Action{
			Reason:  "the lease expired and the agent did not react, so the supervisor removed " + list,
			At:      startedAt,
			Removed: removed,
		})
	}
	return err == nil
}

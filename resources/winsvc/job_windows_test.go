package winsvc

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/resources"
)

// S2: what a service has started is found and killed although the service itself was killed, by another process of had
// after the end of the agent that had started it. One child was started before its parent entered the job object, so it
// is outside until had looks again. One service is deleted after its end.
func TestWhatAServiceLeavesBehindIsKilled(t *testing.T) {
	for _, child := range []string{"inside", "outside", "deleted"} {
		t.Run(child, func(t *testing.T) { leavesBehind(t, child) })
	}
}

func leavesBehind(t *testing.T, child string) {
	ctx := t.Context()
	d, file := played(t, "had-test-leaves-"+child, child)
	if err := errors.Join(d.Start(ctx, 1), d.Adopt(ctx)); err != nil { // as the agent does
		t.Fatal(err)
	}
	st := wantStatus(t, d, resources.Status{Running: true, Detail: "running"})
	main, err := os.FindProcess(st.PID)
	if err := errors.Join(err, main.Kill()); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); st.Running; time.Sleep(20 * time.Millisecond) {
		if st, err = d.Status(ctx); err != nil || time.Now().After(end) {
			t.Fatal(st, err)
		}
	}
	if child == "deleted" {
		if err := withService(d.spec.Unit, (*mgr.Service).Delete); err != nil {
			t.Fatal(err)
		}
	}
	jobs.of[d.spec.Unit].release()
	delete(jobs.of, d.spec.Unit)
	if st, err = d.Status(ctx); err != nil || !st.Leftovers {
		t.Errorf("the status is %+v, %v", st, err)
	}
	supervisor := &driver{spec: d.spec, log: d.log}
	if err := supervisor.Kill(ctx); err != nil {
		t.Fatal(err)
	}
	wantNoChild(t, file)
	if st, err := d.Status(ctx); err != nil || st.Leftovers {
		t.Errorf("after the kill the status is %+v, %v", st, err)
	}
}

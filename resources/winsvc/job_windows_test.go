package winsvc

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/resources"
)

// S2: the supervisor finds and kills the children of a crashed service after the agent has exited. In case
// "outside", the child is not in the job object until Adopt adds it. In case "deleted", the service is
// deleted after its crash.
func TestServiceLeftoversAreKilled(t *testing.T) {
	for _, child := range []string{"inside", "outside", "deleted"} {
		t.Run(child, func(t *testing.T) { checkLeftoversAreKilled(t, child) })
	}
}

func checkLeftoversAreKilled(t *testing.T, child string) {
	ctx := t.Context()
	d, file := installService(t, "had-test-leaves-"+child, child)
	if err := errors.Join(d.Start(ctx, 1), d.Adopt(ctx)); err != nil { // The agent also calls both.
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
	jobs.byService[d.spec.Unit].release()
	delete(jobs.byService, d.spec.Unit)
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

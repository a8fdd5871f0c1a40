package main

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/api/apitest"
)

// pipes is a listener in memory, behind which the time of synctest can pass.
type pipes chan net.Conn

func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }
func (p pipes) Close() error   { close(p); return nil }

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) dial(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	p <- far
	return near, nil
}

func TestADrainIsWaitedForAsLongAsItsClientsMayFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const finish = 30 * time.Minute
		w := tomcats() // in which the drain never ends
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{Finish: finish}, nil }
		srv, l := api.NewServer(w, api.Options{Node: "n1"}).HTTP(), make(pipes)
		srv.ConnContext = apitest.AdminConnContext
		go srv.Serve(l)
		defer srv.Close()
		d, begun := lone(), time.Now()
		e := d.env()
		e.client, e.Poll = api.NewClient("n1", l.dial), time.Minute
		code := e.run(t.Context(), strings.Fields("node drain n1 --wait --drain-timeout 1m"))
		if took := time.Since(begun); code == exitOK || took != defaultWait+time.Minute+finish {
			t.Errorf("exit code %d after %s: %s", code, took, d.Err)
		}
	})
}

// A script stops the node next, and reads no progress.
func TestAScriptIsWarnedThatTheVoteOfADrainedNodeHasBecomeNeeded(t *testing.T) {
	for alive, want := range map[int]int{3: 0, 2: 1} {
		d := sit(t, &staged{Backend: tomcats(), stages: []func(*api.Status){func(s *api.Status) {
			s.Nodes[0].State, s.Nodes[0].Groups, s.Groups[0].Owner, s.Quorum.Alive = "paused", nil, "n2", alive
		}}})
		code := d.hactl(bounded(t), strings.Fields("node drain n1 --wait -o json")...)
		var reply api.Reply
		if err := json.Unmarshal([]byte(d.Out.String()), &reply); err != nil || code != exitOK {
			t.Fatalf("exit code %d, %v: %s", code, err, d.Err)
		}
		if got := strings.Count(strings.Join(reply.Warnings, "\n"), "must not be stopped"); got != want {
			t.Errorf("%d voters live: %q", alive, reply.Warnings)
		}
	}
}

// A script goes on with the next node then.
func TestAnOwnerThatDoesNotServeIsNotReady(t *testing.T) {
	st, err := tomcats().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	v := nodeAdmin{Verb: nodeResume, Node: st.Groups[0].Owner}
	for state, want := range map[string]bool{"online": true, "pending": false, "failed": false} {
		st.Groups[0].State = state
		if where, done, _ := v.goal(st); done != want {
			t.Errorf("%s: %s", state, where)
		}
	}
}

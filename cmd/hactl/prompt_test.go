package main

import (
	"context"
	"io"
	"reflect"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// blockingReader simulates a user who does not type.
type blockingReader struct{ asked, ends chan struct{} }

func (s blockingReader) Read([]byte) (int, error) {
	close(s.asked)
	<-s.ends
	return 0, io.EOF
}

func TestCtrlCInterruptsPrompt(t *testing.T) {
	for _, line := range []string{"user passwd anna", "join 10.0.0.1 --token -", "node rejoin --token -",
		"resource fail --test tomcat"} {
		d, ctx := newFixture(t, healthyBackend()), testContext(t)
		e, in := d.env(), blockingReader{make(chan struct{}), make(chan struct{})}
		e.In, e.Interactive = in, strings.HasPrefix(line, "resource")
		typed, ctrlC := context.WithCancel(ctx)
		done := make(chan int, 1)
		go func() { done <- e.run(typed, strings.Fields(line)) }()
		<-in.asked
		ctrlC()
		select {
		case code := <-done:
			if code == exitOK || !strings.Contains(d.Err.String(), "nothing was changed") {
				t.Errorf("%s: exit code %d: %s", line, code, d.Err)
			}
		case <-ctx.Done():
			t.Errorf("%s: it waits for ever", line)
		}
		close(in.ends)
	}
}

func TestUnclearAnswerIsAskedAgain(t *testing.T) {
	const ordinary, power, quorum = "group offline web", "node fence n1", "node remove n2"
	for _, c := range []struct {
		line, typed string
		questions   int
		proceeds    bool
	}{
		{ordinary, "y\n", 1, true},
		{ordinary, "Y\n", 1, true},
		{ordinary, "\nja\nyes\n", 3, true},
		{ordinary, "n\nyes\n", 1, false},
		{ordinary, "ja\n", 2, false}, // The input ends.
		{power, "y\nyes\n", 2, true},
		{power, "y\nn\nyes\n", 2, false},
		{power, strings.Repeat("y\n", 100) + "yes\n", maxQuestions, false},
		{quorum, "y\n", 2, false},
		{"witness remove", "y\n", 2, false},
	} {
		backend := healthyBackend()
		proceeds := false
		backend.OnWrite = func(b *apitest.Backend, req api.Request) (api.Reply, error) {
			if _, isFence := req.(api.FenceRequest); isFence {
				proceeds = true
				return fenceHandler(true)(b, req)
			}
			proceeds = proceeds || !reflect.DeepEqual(req, api.AsDryRun(req))
			return api.Reply{}, nil
		}
		d := newFixture(t, backend)
		d.hactlWithInput(t, c.typed, strings.Fields(c.line)...)
		if proceeds != c.proceeds || strings.Count(d.Err.String(), "[yes/no]") != c.questions {
			t.Errorf("%s with %.20q: proceeds: %t\n%s", c.line, c.typed, proceeds, d.Err)
		}
	}
}

package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/app/balancer"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/transport"
)

func isWitness(node string) bool { return node == "w" }

func TestWitnessReportLosesMemberOnlyFields(t *testing.T) {
	var got cluster.Report
	handle := withWitnessSanitizing(isWitness,
		func(_ context.Context, _ string, b heartbeat.Heartbeat) (heartbeat.Answer, error) {
			got = *b.Report
			return heartbeat.Answer{}, nil
		})
	report := cluster.Report{Version: "1", Steps: []cluster.Step{{Kind: cluster.StepKilled}},
		Groups: map[string]cluster.GroupReport{"web": {Proven: map[string][]string{"tomcat": {"x"}}}}}
	for from, want := range map[string]int{"n1": 1, "w": 0} {
		if _, err := handle(t.Context(), from, heartbeat.Heartbeat{Report: &report}); err != nil {
			t.Fatal(err)
		}
		if len(got.Steps) != want || len(got.Groups) != want || got.Version != "1" {
			t.Errorf("%s: %+v", from, got)
		}
	}
}

func TestWitnessObservationsAreBounded(t *testing.T) {
	long := strings.Repeat("x\n", 1000)
	reported := map[string][]cluster.Observation{}
	for i := range 1000 {
		reported[fmt.Sprint("group", i)] = []cluster.Observation{{Node: long, Endpoint: long, Result: cluster.OutsideFailed}}
	}
	got := sanitizeWitnessHeartbeat("w", heartbeat.Heartbeat{Report: &cluster.Report{Outside: reported}}).Report.Outside
	if len(got) != maxWitnessObservations {
		t.Errorf("kept %d groups", len(got))
	}
	o := got["group0"][0]
	if texts := o.Node + o.Endpoint; o.Result != cluster.OutsideFailed || len(texts) > 200 || strings.Contains(texts, "\n") {
		t.Errorf("got %+v", o)
	}
}

func TestWitnessConditionsAreSanitized(t *testing.T) {
	own := incident.Subject{Node: "w"}
	diskFull := incident.New(catalog.DiskAlmostFull, own, "directory", "/data")
	for name, c := range map[string]struct{ reported, want []incident.Condition }{
		"an honest report":        {[]incident.Condition{diskFull}, []incident.Condition{diskFull}},
		"a kind for members only": {[]incident.Condition{incident.New(catalog.VIPConflict, own)}, nil},
		"an unknown kind":         {[]incident.Condition{incident.New("invented", own)}, nil},
		"another node":            {[]incident.Condition{incident.New(catalog.DiskFailing, incident.Subject{Node: "n1"})}, nil},
		"the whole cluster":       {[]incident.Condition{incident.New(catalog.DiskFailing, incident.Subject{})}, nil},
		"several subjects": {
			[]incident.Condition{
				incident.New(catalog.PortUnavailable, incident.Subject{Node: "w", Group: "web", Name: "a"}),
				incident.New(catalog.PortUnavailable, incident.Subject{Node: "w", Name: "b"}),
			},
			[]incident.Condition{incident.New(catalog.PortUnavailable, own, "name", "a")},
		},
		"a forged start, cause and node": {
			[]incident.Condition{{Code: catalog.DiskAlmostFull, Subject: own, Since: time.Unix(1, 0),
				Cause: catalog.Quote("x"), Args: catalog.Args{"directory": "/data", "node": "n1"}}},
			[]incident.Condition{diskFull},
		},
		"too many arguments": {
			[]incident.Condition{incident.New(catalog.DiskFailing, own, "a", 1, "b", 2, "c", 3, "d", 4, "e", 5, "f", 6, "g", 7)},
			[]incident.Condition{incident.New(catalog.DiskFailing, own, "a", 1, "b", 2, "c", 3, "d", 4, "e", 5, "f", 6)},
		},
	} {
		hb := sanitizeWitnessHeartbeat("w", heartbeat.Heartbeat{Report: &cluster.Report{Conditions: c.reported}})
		if got := hb.Report.Conditions; !slices.EqualFunc(got, c.want, incident.Condition.Equal) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// linksTo returns links on which every request reaches s and appears to come from the named node.
func linksTo(t *testing.T, s *transport.Server, from string) *transport.Client {
	s.Authenticate = func(net.Conn) (string, bool) { return from, true }
	l := &transport.Client{Dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go s.ServeConn(t.Context(), far)
		return near, nil
	}}
	t.Cleanup(l.Close)
	return l
}

func TestTomcatsOfWitnessAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &transport.Server{}
		transport.Handle(s, tomcatFactsRPC, func(context.Context, string, struct{}) (tomcatlint.Facts, error) {
			return tomcatlint.Facts{Now: time.Now(), Tomcats: []tomcatlint.Tomcat{{ReadError: "invented"}}}, nil
		})
		st := cluster.State{Nodes: map[string]cluster.NodeState{"n2": {}, "w": {}}}
		i := tomcatLinter{node: "n1", isDown: func(string) bool { return false }, directory: fixedDirectory(st), links: linksTo(t, s, "n1"),
			balancers: &balancer.Manager{}}
		var tomcats []string
		for _, f := range i.lint(t.Context()) {
			if strings.Contains(f.Text, "invented") {
				tomcats = append(tomcats, f.Subject)
			}
		}
		if !slices.Equal(tomcats, []string{"n2"}) {
			t.Errorf("Tomcats are found on %q", tomcats)
		}
	})
}

// The test fills every string in the report by reflection, so that it also covers fields that are added
// later.
func TestWitnessTextsAreTruncated(t *testing.T) {
	long := "first line\n" + strings.Repeat("\xffx", 30_000)
	report := cluster.Report{Conditions: slices.Repeat([]incident.Condition{{
		Code: catalog.DiskAlmostFull, Subject: incident.Subject{Node: "w", Name: long}, Cause: catalog.Quote(long),
		Args: catalog.Args{long: long, "directory": long},
	}}, 100)}
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		switch {
		case v.Kind() == reflect.String && v.CanSet():
			v.SetString(long)
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				fill(v.Field(i))
			}
		}
	}
	fill(reflect.ValueOf(&report).Elem())
	report.Leaderless.Since = time.Now().In(time.FixedZone("", 24*3600)) // JSON cannot encode these two times
	report.Leaderless.Until = time.Date(9999, 12, 31, 23, 0, 0, 0, time.FixedZone("", -2*3600))
	handle := withWitnessSanitizing(isWitness,
		func(_ context.Context, _ string, b heartbeat.Heartbeat) (heartbeat.Answer, error) {
			text, err := json.Marshal(b)
			if len(text) > 8<<10 || strings.Contains(string(text), `\n`) {
				t.Errorf("%d bytes were accepted: %.200s", len(text), text)
			}
			return heartbeat.Answer{}, err
		})
	again := slices.Repeat([]string{"n1", "n2"}, 6000)
	if _, err := handle(t.Context(), "w", heartbeat.Heartbeat{Report: &report, Expired: again}); err != nil {
		t.Fatal(err)
	}
}

// fixedDirectory is a nodeDirectory with a constant state, in which w is the only witness.
type fixedDirectory cluster.State

func (d fixedDirectory) State() cluster.State     { return cluster.State(d) }
func (fixedDirectory) IsWitness(node string) bool { return isWitness(node) }

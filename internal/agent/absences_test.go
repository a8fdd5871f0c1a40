package agent

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/core/cluster"
)

func TestAbsenceSurvivesAgentButNotBoot(t *testing.T) {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}}}
	st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "tomcat", RunOn: cluster.RunOnEveryNode}}}}
	dir, now := t.TempDir(), time.Unix(1e9, 0)
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	// Only the first agent sees the separation, and only it runs long enough to read server.xml.
	runAgent := func(bootID string, isFirst bool) (cluster.Absence, heartbeat.Contact) {
		m := absenceMonitor{node: "b", bootID: bootID, dir: dir, clock: func() time.Time { return now },
			log: slog.New(slog.DiscardHandler), separations: &heartbeat.Separations{},
			timeoutOf: func(_, _ string) (time.Duration, bool) { return 30 * time.Second, isFirst }}
		m.load()
		if isFirst {
			m.separations.Restore(map[string]heartbeat.Contact{"a": {Longest: time.Minute}}, 0)
		}
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
		m.addToReport(&st, &report)
		m.runWriter(ended)
		return report.Groups["web"].Absence, m.separations.Contacts()["a"]
	}

	runAgent("1", true)
	now = now.Add(time.Hour)
	if absence, contact := runAgent("1", false); absence.Length != time.Minute || contact.Running != time.Hour {
		t.Errorf("after an hour without an agent: %+v, %+v", absence, contact)
	}
	if absence, _ := runAgent("2", false); !absence.IsZero() {
		t.Errorf("after a boot: %+v", absence)
	}
}

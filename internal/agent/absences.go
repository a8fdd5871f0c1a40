package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// absencesFile, in the runtime directory, passes an absenceRecord to the next agent. A long pause of the machine makes
// systemd's watchdog restart the agent, possibly before the agent has noticed that pause.
const absencesFile = "absences.json"

// absenceSaveInterval limits how often absencesFile is written.
const absenceSaveInterval = time.Second

// absenceRecord is the content of absencesFile.
type absenceRecord struct {
	BootID   string                            `json:"boot"`
	Tomcats  map[string]cluster.AbsenceTracker `json:"tomcats"` // by GROUP/RESOURCE
	Contacts map[string]heartbeat.Contact      `json:"contacts"`
	EndedAt  time.Time                         `json:"ended_at,omitzero"` // on the boot-time clock; zero if the agent was killed
}

// absenceMonitor finds out which hot Tomcats of this node may have missed replicated sessions.
type absenceMonitor struct {
	node, bootID, dir string
	clock             clock.Clock
	log               *slog.Logger
	separations       *heartbeat.Separations
	timeoutOf         func(group, resource string) (timeout time.Duration, isKnown bool)

	tomcats map[string]cluster.AbsenceTracker // replaced, never modified
	pending chan absenceRecord                // holds the record that is waiting to be written
}

// load continues where the previous agent has stopped. It must be called first. A missing or damaged file is ignored.
func (m *absenceMonitor) load() {
	m.pending = make(chan absenceRecord, 1)
	var saved absenceRecord
	text, _ := os.ReadFile(filepath.Join(m.dir, absencesFile))
	if json.Unmarshal(text, &saved) != nil || saved.BootID != m.bootID || len(saved.Tomcats) == 0 {
		return
	}

	// Tomcat keeps replicating while the agent is stopped.
	var downtime time.Duration
	if !saved.EndedAt.IsZero() {
		downtime = m.clock().Sub(saved.EndedAt)
	}
	m.tomcats = saved.Tomcats
	m.separations.Restore(saved.Contacts, downtime)
}

// addToReport sets GroupReport.Absence. The reconcile loop calls it in every pass in which st is current.
func (m *absenceMonitor) addToReport(st *cluster.State, report *cluster.Report) {
	separations := m.separations.Take(st.Index)
	previous := m.tomcats
	m.tomcats = map[string]cluster.AbsenceTracker{}
	for _, policy := range st.Policy.Groups {
		g, isReported := report.Groups[policy.Name]
		for _, res := range policy.Resources {
			if !isReported || res.RunOn != cluster.RunOnEveryNode {
				continue
			}

			key := policy.Name + "/" + res.Name
			tracker := previous[key]
			tracker.Node, tracker.Group, tracker.Resource = m.node, policy.Name, res.Name
			if timeout, isKnown := m.timeoutOf(policy.Name, res.Name); isKnown {
				tracker.MembershipTimeout = timeout
			}
			if tracker.MembershipTimeout == 0 {
				continue
			}
			g.Absence = cmp.Or(g.Absence, tracker.Update(st, g.Resources[res.Name], separations))
			m.tomcats[key], report.Groups[policy.Name] = tracker, g
		}
	}

	// A node without replication writes nothing.
	if len(m.tomcats) == 0 && len(previous) == 0 {
		return
	}
	select {
	case <-m.pending:
	default:
	}
	m.pending <- absenceRecord{BootID: m.bootID, Tomcats: m.tomcats, Contacts: m.separations.Contacts()}
}

// runWriter saves the records until ctx is canceled, and then saves when the agent has ended.
func (m *absenceMonitor) runWriter(ctx context.Context) {
	var latest absenceRecord
	var hasFailed bool
	save := func() {
		text, err := json.Marshal(latest)
		if err == nil {
			err = fsutil.WritePrivateFile(filepath.Join(m.dir, absencesFile), text)
		}
		if err != nil && !hasFailed {
			m.log.Warn("failed to save the contacts with other nodes", "file", absencesFile, "err", err)
		}
		hasFailed = err != nil
	}

	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case latest = <-m.pending:
			save()
			clock.Sleep(ctx, absenceSaveInterval)
		}
	}

	select {
	case latest = <-m.pending:
	default:
	}
	if latest.Tomcats != nil {
		latest.EndedAt = m.clock()
		save()
	}
}

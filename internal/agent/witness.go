package agent

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// hearing answers a heartbeat of a node.
type hearing = func(ctx context.Context, from string, b heartbeat.Heartbeat) (heartbeat.Answer, error)

// modest leaves out of a witness's report what only members have to say. Of a large cluster that would be more than
// members read from a witness at a time.
func modest(r cluster.Report) cluster.Report {
	r.Groups, r.Steps, r.KeptOut, r.Pauses = nil, nil, nil, nil
	return r
}

// What is believed of the words of a witness.
const (
	maxWarnings = 10
	maxSentence = 400 // bytes
	maxName     = 64  // bytes
)

// brief makes each text in a report one short line. They are shown to people, and some reach the history.
func brief(r cluster.Report) cluster.Report {
	r.Warnings = slices.Clone(r.Warnings[:min(len(r.Warnings), maxWarnings)])
	for i, w := range r.Warnings {
		r.Warnings[i] = text.Abbreviate(w, maxSentence)
	}
	for _, theText := range []*string{&r.NoGate, &r.Unsure, &r.Layers} {
		*theText = text.Abbreviate(*theText, maxSentence)
	}
	for _, theText := range []*string{&r.Node, &r.ID, &r.Version, &r.Boot, &r.Leaderless.Why} {
		*theText = text.Abbreviate(*theText, maxName)
	}
	for _, at := range []*time.Time{&r.Leaderless.Since, &r.Leaderless.Until} {
		*at = at.UTC()
		if _, err := at.MarshalText(); err != nil { // Go reads times that it cannot write
			r.Leaderless = cluster.Leaderless{}
		}
	}
	return r
}

// believed makes every witness modest and brief. Who has stolen one could write into the history what he likes, and
// have the cluster believe a probe that has never passed.
func believed(witness func(node string) bool, answer hearing) hearing {
	return func(ctx context.Context, from string, b heartbeat.Heartbeat) (heartbeat.Answer, error) {
		if !witness(from) {
			return answer(ctx, from, b)
		}
		b.Expired = slices.Compact(slices.Sorted(slices.Values(b.Expired))) // each mention is quoted in a takeover
		if b.Report != nil {
			r := brief(modest(*b.Report))
			b.Report = &r
		}
		return answer(ctx, from, b)
	}
}

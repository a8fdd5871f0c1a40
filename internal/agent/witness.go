package agent

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// heartbeatHandler answers a heartbeat of a node.
type heartbeatHandler = func(ctx context.Context, from string, b heartbeat.Heartbeat) (heartbeat.Answer, error)

// dropMemberOnlyFields leaves out of a witness's report what only members have to say. Of a large cluster that would be more than
// members read from a witness at a time.
func dropMemberOnlyFields(r cluster.Report) cluster.Report {
	r.Groups, r.Steps, r.UnreachableVIPs, r.Pauses = nil, nil, nil, nil
	return r
}

// What is believed of the words of a witness.
const (
	maxWitnessWarnings  = 10
	maxWitnessTextBytes = 400 // bytes
	maxWitnessNameBytes = 64  // bytes
)

// truncateTexts makes each text in a report one short line. They are shown to people, and some reach the history.
func truncateTexts(r cluster.Report) cluster.Report {
	r.Warnings = slices.Clone(r.Warnings[:min(len(r.Warnings), maxWitnessWarnings)])
	for i, w := range r.Warnings {
		r.Warnings[i] = text.Abbreviate(w, maxWitnessTextBytes)
	}
	for _, field := range []*string{&r.NoFilterReason, &r.UnsafeReason, &r.Layers} {
		*field = text.Abbreviate(*field, maxWitnessTextBytes)
	}
	for _, field := range []*string{&r.Node, &r.ID, &r.Version, &r.BootID, &r.Leaderless.Why} {
		*field = text.Abbreviate(*field, maxWitnessNameBytes)
	}
	for _, at := range []*time.Time{&r.Leaderless.Since, &r.Leaderless.Until} {
		*at = at.UTC()
		if _, err := at.MarshalText(); err != nil { // Go reads times that it cannot write
			r.Leaderless = cluster.Leaderless{}
		}
	}
	return r
}

// withWitnessSanitizing makes every witness modest and brief. Who has stolen one could write into the history what he likes, and
// have the cluster believe a probe that has never passed.
func withWitnessSanitizing(witness func(node string) bool, answer heartbeatHandler) heartbeatHandler {
	return func(ctx context.Context, from string, b heartbeat.Heartbeat) (heartbeat.Answer, error) {
		if !witness(from) {
			return answer(ctx, from, b)
		}
		b.Expired = slices.Compact(slices.Sorted(slices.Values(b.Expired))) // each mention is quoted in a takeover
		if b.Report != nil {
			r := truncateTexts(dropMemberOnlyFields(*b.Report))
			b.Report = &r
		}
		return answer(ctx, from, b)
	}
}

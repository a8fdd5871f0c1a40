package agent

import (
	"context"
	"maps"
	"slices"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// heartbeatHandler answers a heartbeat of a node.
type heartbeatHandler = func(ctx context.Context, from string, hb heartbeat.Heartbeat) (heartbeat.Answer, error)

// withWitnessSanitizing returns a handler that sanitizes the heartbeats of witnesses before it calls next.
func withWitnessSanitizing(isWitness func(node string) bool, next heartbeatHandler) heartbeatHandler {
	return func(ctx context.Context, from string, hb heartbeat.Heartbeat) (heartbeat.Answer, error) {
		if isWitness(from) {
			hb = sanitizeWitnessHeartbeat(from, hb)
		}
		return next(ctx, from, hb)
	}
}

// sanitizeWitnessHeartbeat removes from a heartbeat what a witness has no reason to send, and bounds the rest.
//
// A witness often runs on a less protected machine. Without this, an attacker with its key could write to the event
// log, or mark as proven a probe that has never passed.
func sanitizeWitnessHeartbeat(witness string, hb heartbeat.Heartbeat) heartbeat.Heartbeat {
	// The record of a takeover quotes every entry, so duplicates could inflate it.
	hb.Expired = slices.Compact(slices.Sorted(slices.Values(hb.Expired)))
	hb.Machine = text.Abbreviate(hb.Machine, maxWitnessTextBytes)
	if hb.Report != nil {
		r := dropMemberOnlyFields(*hb.Report)
		r.Conditions = sanitizeWitnessConditions(witness, r.Conditions)
		r = truncateTexts(r)
		r = dropUnencodableTimes(r)
		hb.Report = &r
	}
	return hb
}

// dropMemberOnlyFields removes the parts of a report that only members may fill, and bounds the observations. A
// witness also applies it to its own report, which in a large cluster would exceed the size that members accept from a
// witness.
func dropMemberOnlyFields(r cluster.Report) cluster.Report {
	r.Groups, r.Steps, r.Pauses, r.LinkLosses, r.Abilities = nil, nil, nil, nil, nil
	r.Outside = boundWitnessObservations(r.Outside)
	r.Witness = cluster.WitnessReport{}
	r.Patch, r.Install = cluster.PatchReport{}, cluster.InstallReport{}
	r.SentQuorumAlert = false // It would let a witness suppress the notification of an outage.
	return r
}

// These constants limit the texts in the report of a witness.
const (
	maxWitnessArgs      = 6 // for each condition
	maxWitnessTextBytes = 400
	maxWitnessNameBytes = 64
)

// maxWitnessObservations limits the observations of a witness. A group with two nodes needs three.
const maxWitnessObservations = 96

// boundWitnessObservations keeps the observations of as many groups as fit, in the order of their names. The endpoint
// is the only text in them that administrators see.
func boundWitnessObservations(reported map[string][]cluster.Observation) map[string][]cluster.Observation {
	var accepted map[string][]cluster.Observation
	room := maxWitnessObservations
	for _, group := range slices.Sorted(maps.Keys(reported)) {
		observations := slices.Clone(reported[group])
		if len(observations) == 0 || len(observations) > room || len(group) > maxWitnessNameBytes {
			continue
		}
		room -= len(observations)
		for i := range observations {
			o := &observations[i]
			o.Node, o.Endpoint = text.Abbreviate(o.Node, maxWitnessNameBytes), text.Abbreviate(o.Endpoint, maxWitnessNameBytes)
			o.Result = cluster.OutsideResult(text.Abbreviate(string(o.Result), maxWitnessNameBytes))
		}
		if accepted == nil {
			accepted = map[string][]cluster.Observation{}
		}
		accepted[group] = observations
	}
	return accepted
}

// sanitizeWitnessConditions keeps the first condition of each kind that a witness can have about itself. A witness can
// therefore open at most one incident of each kind, cannot blame another node, and cannot supply a cause, whose remedy
// administrators would see.
func sanitizeWitnessConditions(witness string, reported []incident.Condition) (accepted []incident.Condition) {
	seen := map[catalog.Code]bool{}
	for _, c := range reported {
		if !c.Kind().OnWitness || c.Subject.Node != witness || seen[c.Code] {
			continue
		}
		seen[c.Code] = true
		accepted = append(accepted,
			incident.Condition{Code: c.Code, Subject: incident.Subject{Node: witness}, Args: sanitizeWitnessArgs(c)})
	}
	return accepted
}

// sanitizeWitnessArgs bounds the arguments of a condition. The name in its subject becomes an argument, because a
// different subject would open another incident.
func sanitizeWitnessArgs(c incident.Condition) catalog.Args {
	args := catalog.Args{}
	for _, name := range slices.Sorted(maps.Keys(c.Args)) {
		overridesSubject := name == "node" || name == "group" || name == "resource"
		if overridesSubject || len(args) == maxWitnessArgs {
			continue
		}
		args[text.Abbreviate(name, maxWitnessNameBytes)] = text.Abbreviate(c.Args[name], maxWitnessTextBytes)
	}
	if c.Subject.Name != "" {
		args["name"] = text.Abbreviate(c.Subject.Name, maxWitnessNameBytes)
	}
	return args
}

// truncateTexts reduces each text in a report to one short line. The texts are shown to administrators, and
// some are copied to the event log.
func truncateTexts(r cluster.Report) cluster.Report {
	r.Layers = text.Abbreviate(r.Layers, maxWitnessTextBytes)
	for _, field := range []*string{&r.Node, &r.ID, &r.Version, &r.BootID} {
		*field = text.Abbreviate(*field, maxWitnessNameBytes)
	}
	return r
}

// dropUnencodableTimes removes times that encoding/json can decode but not encode. They would break the encoding of
// everything that includes them.
func dropUnencodableTimes(r cluster.Report) cluster.Report {
	for _, at := range []*time.Time{&r.Leaderless.Since, &r.Leaderless.Until} {
		*at = at.UTC()
		if _, err := at.MarshalText(); err != nil {
			r.Leaderless = cluster.Leaderless{}
		}
	}
	return r
}

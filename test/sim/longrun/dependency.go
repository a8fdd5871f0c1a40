package longrun

import (
	"math/rand/v2"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// drawHiddenErrors returns setup.hidesErrors. It applies only to an application that fails quickly and reconnects.
func drawHiddenErrors(seed uint64, s setup) bool {
	const stream = 1008
	return !s.waitsForDatabase && !s.needsRestart && rand.New(rand.NewPCG(seed, stream)).Float64() < 0.3
}

// hidesDatabaseOutage reports whether the probed page conceals that the database is unreachable.
func (s *server) hidesDatabaseOutage() bool {
	return s.setup.hidesErrors && s.has(databaseDown) && !s.has(probeBroken)
}

// checkHiddenOutage checks that a listed database is reported within a minute although the owner passes its probes.
func (j *judge) checkHiddenOutage() {
	p := j.pair
	isHidden := slices.ContainsFunc(p.members[:], func(n *node) bool {
		return n.hasVIP && n.hidesDatabaseOutage() && n.respond(probedPage) == correct
	})
	if !isHidden {
		j.notHidden = p.now
		return
	}

	// L1 covers only the faults that a probe shows.
	j.served = p.now

	isReported := false
	for _, in := range p.state.Incidents.Active() {
		isReported = isReported || in.Cause.Contains(catalog.DependencyDatabase)
	}
	if isReported || !p.setup.namesDatabase {
		j.notHidden = p.now
	}
	if p.now-j.notHidden > time.Minute {
		p.violate("the owner has lacked its listed database for a minute without an incident")
		j.notHidden = p.now
	}
}

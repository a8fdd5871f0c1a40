package sim

import (
	"fmt"
	"hash/fnv"
)

// addToFingerprint mixes the current simulated time and the given facts into Stats.Fingerprint.
//
// The fingerprint shows whether a refactoring changed behavior. Two revisions that print the same fingerprint for
// the same seeds applied the same commands at the same simulated times.
func (w *World) addToFingerprint(facts ...any) {
	hash := fnv.New64a()
	fmt.Fprintln(hash, w.Stats.Fingerprint, w.now, w.Stats.Events)
	fmt.Fprintln(hash, facts...)
	w.Stats.Fingerprint = hash.Sum64()
}

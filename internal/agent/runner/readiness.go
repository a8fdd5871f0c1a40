package runner

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
	"hacluster/resources/driver"
)

const (
	// startCheckInterval is how often a stopped service is checked for what it needs in order to start.
	startCheckInterval = 10 * time.Second
	// startCheckErrorThreshold is the number of consecutive checks without a result that count as a failed check. A
	// pause of the machine can spoil one (L4).
	startCheckErrorThreshold = 2
)

// startCheck is the latest result of checking a standby's service. Runner.mu guards it.
type startCheck struct {
	problem     catalog.Message
	fingerprint string
	request     uint64 // Runner.confirmation when the check began
	errors      int    // consecutive checks without a result
	generation  uint64 // changes with each start and stop, which make the check in progress worthless
}

// needsStartChecks reports whether this node can be a cold standby for the resource.
func (c *Config) needsStartChecks() bool {
	return c.PossibleOwner && c.Resource.RunOn == cluster.RunOnOwner && !c.Resource.ResourcePolicy.Address
}

// needsRunningChecks reports whether this node can be a hot standby for a resource whose driver checks more than the probes.
func (c *Config) needsRunningChecks() bool {
	_, canCheck := c.Driver.(resources.RunningChecker)
	return canCheck && c.PossibleOwner && c.Resource.RunOn == cluster.RunOnEveryNode
}

// isCheckable reports whether the service is in the state in which a standby keeps it. The caller holds mu.
func (r *Runner) isCheckable() bool {
	if r.cfg.needsRunningChecks() {
		return r.machine.IsRunning()
	}
	return r.machine.IsStopped()
}

// checkStartPeriodically checks a cold service while it is stopped and a hot service while it runs, until the Runner is closed.
func (r *Runner) checkStartPeriodically() {
	guard := fsutil.NewHangGuard()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-r.startCheckRequests:
		case <-time.After(startCheckInterval):
		}
		r.mu.Lock()
		generation, request, isCheckable := r.startCheck.generation, r.confirmation, r.isCheckable()
		r.mu.Unlock()
		if isCheckable {
			result, err := r.runStartCheck(guard)
			result.request = request
			r.storeStartCheck(generation, result, err)
		}
	}
}

// restartStartChecks discards the latest result, because the service has started or stopped and may have changed its
// files. The caller holds mu.
func (r *Runner) restartStartChecks() {
	r.startCheck = startCheck{generation: r.startCheck.generation + 1}
	clock.Wake(r.startCheckRequests)
}

// runStartCheck returns in time even if a file system hangs.
func (r *Runner) runStartCheck(guard fsutil.HangGuard) (startCheck, error) {
	ctx, cancel := context.WithTimeout(r.ctx, statusTimeout)
	defer cancel()

	// The probes show that a hot service works, so only an observed fault counts against it. The result is not meant for the
	// owner, where it would compete with the rules of recovery.
	if r.cfg.needsRunningChecks() {
		if r.cfg.holdsLease() {
			return startCheck{}, nil
		}
		problem, _ := fsutil.RunGuarded(ctx, guard, func() catalog.Message {
			return r.cfg.Driver.(resources.RunningChecker).CheckRunning(ctx)
		})
		return startCheck{problem: problem}, nil
	}

	type outcome struct {
		check startCheck
		err   error
	}
	o, err := fsutil.RunGuarded(ctx, guard, func() outcome {
		var found resources.StartCheck
		var err error
		if checker, ok := r.cfg.Driver.(resources.StartChecker); ok {
			found, err = checker.CheckStart(ctx)
			found.Files = append(found.Files, driver.ListSettingsFiles(found, r.cfg.Spec)...)
		}
		if !found.Problem.IsZero() {
			if mayMount, _ := driver.HasOneshot(ctx, r.cfg.Resource.AwaitedUnits); mayMount {
				found.Problem = catalog.Message{} // A standby may not see the files.
			}
		}
		return outcome{startCheck{problem: found.Problem, fingerprint: fingerprint(r.cfg.Resource, found)}, err}
	})
	if err != nil {
		return startCheck{}, err
	}
	return o.check, o.err
}

func (r *Runner) storeStartCheck(generation uint64, result startCheck, err error) {
	r.mu.Lock()
	check := &r.startCheck
	switch {
	case generation != check.generation:
	case err == nil:
		result.generation = generation
		*check = result
	default:
		check.errors++
		if check.errors >= startCheckErrorThreshold {
			check.problem, check.request = catalog.New(catalog.CheckTimedOut, "error", err), result.request
		}
	}
	r.mu.Unlock()
	r.wakeIfChanged()
}

// fingerprint returns a value that changes with the settings of a resource, its programs and the files of a check. It reads
// no contents, so a large WAR file costs nothing. The kind of problem counts too, because a repair such as chown changes no file.
func fingerprint(res config.Resource, check resources.StartCheck) string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(res) // The settings are plain data.
	fmt.Fprintln(hash, check.Problem.Code)
	for _, name := range slices.Concat(res.Spec.Programs(), check.Files) {
		if info, err := os.Stat(name); err == nil && !info.IsDir() {
			fmt.Fprintln(hash, name, info.Size(), info.Mode(), info.ModTime().UnixNano())
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:6])
}

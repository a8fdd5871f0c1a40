package config

import (
	"fmt"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/lease"
	"hacluster/resources"
)

// probeIntervals are a resource's default intervals for the two probe levels.
type probeIntervals struct{ looksAlive, isAlive time.Duration }

// applyProbeTiming makes the probes of a resource outlast the pause that the timing profile tolerates. A probe with
// its own interval or fall need not: the administrator has chosen how fast it fails.
func applyProbeTiming(probes []health.Spec, timing lease.Timing) {
	for i, p := range probes {
		interval := defaultLooksAliveInterval
		if p.Level == health.IsAlive {
			interval = defaultIsAliveInterval
		}
		var tolerated time.Duration
		if p.Interval == interval && p.Fall == p.Kind.Type().Fall {
			probes[i].FailureDelay = timing.FailureDelay()
			tolerated = timing.PauseTolerance()
		}
		if p.Timeout == 0 {
			probes[i].Timeout = p.DefaultTimeout(tolerated)
		}
	}
}

func parseProbes(t *schema.Table, s resources.Spec, intervals probeIntervals) []health.Spec {
	var all []health.Spec
	seen := map[string]bool{}
	for _, p := range t.Tables("probe") {
		spec := parseProbe(p, s, intervals)
		if spec.Name != "" && seen[spec.Name] {
			p.Errorf("name", "give each probe a unique name. The default name is the type of the probe",
				"resource %q has two probes named %q", s.Name, spec.Name)
		}
		seen[spec.Name] = true
		all = append(all, spec)
	}
	return all
}

func parseProbe(t *schema.Table, r resources.Spec, intervals probeIntervals) health.Spec {
	s := health.Spec{Kind: schema.RequiredEnum(t, "type", "set it to ", health.Kinds())}
	typ := s.Kind.Type()
	s.Name = string(s.Kind)
	if t.Has("name") {
		s.Name = parseName(t, "probe")
	}
	defaultLevel := typ.Level
	if r.Kind == resources.KindMonitor {
		defaultLevel = health.LooksAlive // No driver watches the process, so only a probe can detect a crash.
	}
	s.Level = schema.Enum(t, "level", defaultLevel, probeLevels)
	interval := intervals.looksAlive
	if s.Level == health.IsAlive {
		interval = intervals.isAlive
	}
	s.Interval = t.Duration("interval", interval, minInterval)
	s.Timeout = t.Duration("timeout", 0, schema.Positive) // applyProbeTiming sets the default.
	s.Application = t.Str("application", "")
	if t.Value("application") == "" {
		t.Errorf("application", "write a name, or remove the key", "the name is empty")
	}
	s.AlertOnly = t.Bool("alert_only", false)
	s.Fall = t.Int("fall", typ.Fall, 1, maxProbeThreshold)
	s.Rise = t.Int("rise", typ.Rise, 1, maxProbeThreshold)
	if s.Kind != "" {
		t.RejectKeysOfOtherTypes(schema.TypesByKey(probeVariants()), string(s.Kind), "probe", nil)
		typ.Parse(t, &s, r.Unit)
	}
	t.RejectUnknownKeys()
	return s
}

// minPowerShellTimeout leaves PowerShell enough time to start on a busy machine.
const minPowerShellTimeout = 5 * time.Second

// ProbeWarnings describes the probes that are valid, but are likely to fail although the service is healthy.
func (c Cluster) ProbeWarnings() (warnings []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			for _, p := range r.Probes {
				if runsPowerShell(p.Command) && p.Timeout < minPowerShellTimeout {
					warnings = append(warnings, fmt.Sprintf("probe %q of resource %s/%s has a timeout of %s, but PowerShell "+
						"can need several seconds to start. The cluster may then restart a healthy service. Set timeout "+
						"to at least %q", p.Name, g.Name, r.Name, timefmt.Setting(p.Timeout),
						timefmt.Setting(minPowerShellTimeout)))
				}
			}
		}
	}
	return warnings
}

// runsPowerShell accepts the paths of both operating systems, because any machine can check a file.
func runsPowerShell(command []string) bool {
	if len(command) == 0 {
		return false
	}
	program := strings.ToLower(command[0][strings.LastIndexAny(command[0], `/\`)+1:])
	program = strings.TrimSuffix(program, ".exe")
	return program == "powershell" || program == "pwsh"
}

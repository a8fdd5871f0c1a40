package protect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// slowPage is the response time from which a page is worth a warning.
const slowPage = time.Second

// RunProbes runs the probes as the agent will, and describes each result. parsed is the result of parsing g.TOML.
// RunProbes adds to g.Warnings, and returns a *UnitError if a probe fails.
func (g *Group) RunProbes(ctx context.Context, parsed config.Group) (results []string, _ error) {
	for i, r := range g.Resources {
		for _, s := range parsed.Resources[i].Probes {
			// The second check has the cookies of the first, which can lead to another response.
			probe := health.NewProbe(s.ForNode(g.NodeAddr.String()), nil)
			first, second := probe.Check(ctx), probe.Check(ctx)
			request := describeRequest(s)
			for _, result := range []health.Result{first, second} {
				if !result.Outcome.Passed() {
					return nil, &UnitError{Unit: r.Unit, Err: ErrProbeFails, Tried: []string{request + ": " + result.Detail}}
				}
			}

			took := timefmt.Duration(max(second.Latency, time.Millisecond))
			line := fmt.Sprintf("%s: %s in %s", request, describeResult(s, second), took)
			if s.AlertOnly {
				line += " (only alerts)"
			}
			if second.NewCookie {
				g.warnf("%s sets a new cookie at every request, so each check may create a session. "+
					"If the sessions use too much memory, probe another page.", request)
			} else if first.NewCookie {
				line += " (sets a session cookie, which the probe reuses)"
			}
			if c := second.Certificate; c != nil && time.Until(c.NotAfter) < health.CertificateWarningPeriod {
				line += " (renew its certificate: the expiry date is " + c.NotAfter.Format(time.DateOnly) + ")"
			}
			if min(first.Latency, second.Latency) >= slowPage {
				g.warnf("%s is slow: it took %s. The probe requests it every %s and waits up to %s. "+
					"A late response causes no restart.", request, took, timefmt.Setting(s.Interval), timefmt.Setting(s.Timeout))
			}
			results = append(results, line)
		}
	}
	return results, nil
}

// WarnOfUncompared adds a warning for each service whose files the members will not compare. parsed is as in RunProbes.
func (g *Group) WarnOfUncompared(parsed config.Group) {
	var found []installation.Installation
	for _, r := range g.Resources {
		in := r.Installation
		in.Resource = r.Name
		if r.Kind == resources.KindTomcat || len(r.Tomcat.Contexts) > 0 {
			in.Kind = installation.Tomcat
		}
		if in.Kind != "" {
			found = append(found, in)
		}
	}
	for _, o := range parsed.ListUncompared(found) {
		g.warnf("The members will not compare %s.", o)
	}
}

func (s Service) describePorts() string { return cmp.Or(joinList(s.ports(), strconv.Itoa), "none") }

// Describe says what was found about a service.
func (r Resource) Describe() string {
	role := ""
	if len(r.DependsOn) > 0 {
		role = " as a proxy, and joins the same group with all its sites"
	}
	return fmt.Sprintf("%s is running on this node%s. Ports: %s", r.Unit, role, r.describePorts())
}

// Coverage says what the cluster will detect, what it will not, and when it restarts the service.
func (g Group) Coverage(parsed config.Group) (detected, undetected, restarts string) {
	var detectsHang, detectsErrors, hasDependencies bool
	for _, r := range g.Resources {
		detectsHang = detectsHang || slices.ContainsFunc(r.Probes, Probe.DetectsHang)
		detectsErrors = detectsErrors || len(r.deciding) > 0
		hasDependencies = hasDependencies || len(r.Dependencies) > 0
	}

	failures := []string{"A node fails", "the service exits"}
	undetected = "The service hangs or responds with errors."
	restarts = "When the service exits"
	if detectsHang {
		failures[1] += " or hangs"
		undetected = "The application responds with errors."
		restarts += ", or has hung for " + timefmt.Setting(parsed.Resources[0].HungTimeout)
	}
	restarts += "."
	if detectsErrors {
		failures = append(failures, "a probed page fails")
		restarts += fmt.Sprintf(" After %.0f minutes of errors, the cluster also stops the service and moves or restarts it",
			parsed.FailingTimeout.Minutes())
		if hasDependencies {
			restarts += ", but it waits longer if no member reaches the database"
		}
		restarts += ". Turn on maintenance mode before a long task that causes errors: `hactl maintenance on`."
	}
	if g.ClientURL != "" {
		failures = append(failures, "other nodes no longer reach "+g.ClientURL)
	}
	if detectsErrors || g.ClientURL != "" {
		undetected = "Errors on other pages, such as those after the login, and error pages with status 200."
	}
	if g.Standby == cluster.StandbyHot {
		restarts += " A working hot standby takes over without these delays."
	}

	last := len(failures) - 1
	return strings.Join(failures[:last], ", ") + ", or " + failures[last] + ".", undetected, restarts
}

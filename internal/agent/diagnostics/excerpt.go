package diagnostics

import (
	"cmp"
	"context"
	"html"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"hacluster/health"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/resources"
	"hacluster/resources/driver"
)

const (
	maxLineBytes = 400

	tomcatService = "Tomcat" // api.Excerpt.Service
)

// Excerpts keeps what each service of this node has logged about its latest failure. A service may be compromised, and its
// log may contain personal data. The text therefore stays in this node's memory, and never enters a report or an event.
// Excerpts is safe for concurrent use.
type Excerpts struct {
	clock      clock.Clock
	configText func() string
	slots      chan struct{} // semaphore for reading logs, because hundreds of services may fail together
	// recentSlots is the semaphore for the requests of administrators, which must not delay the excerpt of a failure.
	recentSlots chan struct{}

	mu       sync.Mutex
	saved    map[excerptKey]savedExcerpt
	workedAt map[excerptKey]time.Time // when the probes of a service last passed, by the key of its log
}

type excerptKey struct {
	group, resource string
	kind            api.ExcerptKind
}

type savedExcerpt struct {
	service, source string
	lines           []string
	at              time.Time // by the boot-time clock
	hasRecovered    bool
}

// agedExcerpt is an excerpt on its way to another node. It has an age instead of a time, because the clocks may differ.
type agedExcerpt struct {
	Resource string          `json:"resource"`
	Service  string          `json:"service"`
	Kind     api.ExcerptKind `json:"kind"`
	Source   string          `json:"source"`
	Lines    []string        `json:"lines"`
	Age      time.Duration   `json:"age_ns"`
	// HasRecovered means that the service has passed its probes on this node since.
	HasRecovered bool `json:"has_recovered,omitempty"`
}

// onNode returns the excerpt as the API shows it.
func (x agedExcerpt) onNode(node string) api.Excerpt {
	return api.Excerpt{Nodes: []string{node}, Resource: x.Resource, Kind: x.Kind, Service: x.Service, Source: x.Source,
		Time: time.Now().Add(-x.Age), Lines: x.Lines}
}

// NewExcerpts returns an empty store. configText returns the current cluster.toml, whose secrets are masked.
func NewExcerpts(now clock.Clock, configText func() string) *Excerpts {
	return &Excerpts{clock: now, configText: configText, slots: make(chan struct{}, 4), recentSlots: make(chan struct{}, 2),
		saved: map[excerptKey]savedExcerpt{}, workedAt: map[excerptKey]time.Time{}}
}

// SaveExcerpt keeps the errors in a failed service's log, and the message of the error page if a probe has received one. pid
// is the service's main process, or 0.
func (x *Excerpts) SaveExcerpt(ctx context.Context, s resources.Spec, pid int, failed health.Result) {
	at := x.clock()
	if failed.Probe == "" { // The service has exited or is dead, so its error page belongs to an earlier problem.
		x.mu.Lock()
		delete(x.saved, excerptKey{s.Group, s.Name, api.ExcerptPage})
		x.mu.Unlock()
	}

	select {
	case x.slots <- struct{}{}:
		defer func() { <-x.slots }()
	case <-ctx.Done():
		return
	}

	log, source := readLatestLog(ctx, s, pid)
	mask := x.newMask(s, source)
	x.save(s, api.ExcerptLog, at, mask(source), selectLines(log, x.hasWorked(s, pid), mask))

	// The detail of the probe already has an exception or a short text.
	message := messageLine(failed.Body, mask)
	if !strings.Contains(failed.Detail, text.WithoutQuotes(message)) {
		x.save(s, api.ExcerptPage, at, mask(failed.URL), []string{message})
	}
}

// hasWorked reports whether a service has passed its probes since its main process began.
func (x *Excerpts) hasWorked(s resources.Spec, pid int) bool {
	process, err := proc.Identify(pid)
	x.mu.Lock()
	defer x.mu.Unlock()
	return pid != 0 && err == nil && x.workedAt[excerptKey{s.Group, s.Name, api.ExcerptLog}].After(process.StartTime())
}

// nameService returns api.Excerpt.Service.
func nameService(s resources.Spec) string {
	if s.Kind == resources.KindTomcat {
		return tomcatService
	}
	return s.Name
}

func (x *Excerpts) save(s resources.Spec, kind api.ExcerptKind, at time.Time, source string, lines []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	key := excerptKey{s.Group, s.Name, kind}
	if len(lines) > 0 && !at.Before(x.saved[key].at) {
		x.saved[key] = savedExcerpt{service: nameService(s), source: text.Abbreviate(source, maxLineBytes), lines: lines, at: at}
	}
}

// NoteRecovery records that a service passes its probes again, so that its excerpts do not explain a later outage.
func (x *Excerpts) NoteRecovery(s resources.Spec) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.workedAt[excerptKey{s.Group, s.Name, api.ExcerptLog}] = x.clock()
	for _, kind := range []api.ExcerptKind{api.ExcerptLog, api.ExcerptPage} {
		key := excerptKey{s.Group, s.Name, kind}
		if saved, exists := x.saved[key]; exists {
			saved.hasRecovered = true
			x.saved[key] = saved
		}
	}
}

func (x *Excerpts) list(group string) (found []agedExcerpt) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for key, saved := range x.saved {
		if key.group == group {
			found = append(found, agedExcerpt{Resource: key.resource, Service: saved.service, Kind: key.kind,
				Source: saved.source, Lines: saved.lines, Age: x.clock().Sub(saved.at), HasRecovered: saved.hasRecovered})
		}
	}
	return found
}

// hostHeaderPattern matches the Host header of a probe in cluster.toml.
var hostHeaderPattern = regexp.MustCompile(`(?i)\bhost["']?\s*=\s*["']([^"']+)`)

// newMask returns a function that hides the secrets of a resource and of the cluster's configuration, and anything that
// looks like a password, a key or a session ID. If logPath is set, an absolute path with which it begins
// is no secret: that is often a value of env, such as CATALINA_BASE or CATALINA_OUT, and the reader needs it to find the log.
func (x *Excerpts) newMask(s resources.Spec, logPath string) func(string) string {
	isAboveLog := func(value string) bool {
		return filepath.IsAbs(value) && strings.HasPrefix(filepath.Clean(logPath), filepath.Clean(value))
	}
	s.Env = maps.Clone(s.Env)
	maps.DeleteFunc(s.Env, func(_, value string) bool { return isAboveLog(value) })

	configText := x.configText()
	_, values := config.Redact(configText)

	// The configuration also counts the Host header of a probe as a secret, but a log is useless without host names.
	isHost := map[string]bool{}
	for _, m := range hostHeaderPattern.FindAllStringSubmatch(configText, -1) {
		isHost[m[1]] = true
	}
	known := map[string]string{}
	for i, value := range values {
		if len(value) >= secret.MinRedactLength && !isHost[value] && !isAboveLog(value) {
			known["secret"+strconv.Itoa(i+1)] = value
		}
	}

	return func(text string) string {
		text = driver.MaskSecrets(secret.RedactKnown(text, known), s)
		return secret.RedactJavaLog(secret.RedactKeys(text, "(hidden)"))
	}
}

var (
	logNamePattern    = regexp.MustCompile(`[._](log|out)$`)
	statisticsPattern = regexp.MustCompile(`(?i)access|(^|[^a-z])gc([^a-z]|$)`)
)

// isMessageLog reports whether a file is named like a log, other than that of the requests or the garbage collector.
func isMessageLog(file string) bool {
	return logNamePattern.MatchString(file) && !statisticsPattern.MatchString(filepath.Base(file))
}

// describeOutput returns the command or the file that shows what driver.LogTail reads.
func describeOutput(s resources.Spec) string {
	if s.Unit != "" {
		return text.LogCommand(s.Unit)
	}
	return driver.LogFile(s)
}

// readLatestLog returns the end of the log to which a service has written last, and the command or file that shows that
// log.
func readLatestLog(ctx context.Context, s resources.Spec, pid int) (log, source string) {
	// The output comes first, because a restart replaces the latest run of a unit.
	since := time.Now().Add(-maxLogAge)
	log, source = driver.LogTail(ctx, s, since), describeOutput(s)

	var files logFiles
	if pid != 0 && isAlive(pid) {
		files = openLogs(serviceProcesses(ctx, s, pid), configuredUser(ctx, s))
	} else if s.CatalinaBase != "" {
		files = openLatestLog(filepath.Join(s.CatalinaBase, "logs"), configuredUser(ctx, s))
	}
	defer files.close()

	for _, f := range files {
		tail := proc.DropPartialLine(f.tail(), logBytes)
		if !isMessageLog(f.name) || f.changed.Before(since) || tail == "" {
			continue
		}

		// This is the last line of startup.sh, which sends all output of Java to catalina.out.
		isRedirected := strings.HasSuffix(log, "Tomcat started.\n")
		// Debian's Tomcat writes the same messages to a file and to the journal, which also has the errors of Java itself.
		if log == "" || isRedirected || driver.LogTail(ctx, s, f.changed.Add(-time.Second)) == "" {
			return tail, f.name
		}
		break
	}
	return log, source
}

// escapePattern matches the terminal sequences that set a color or a title (ECMA-48: CSI and OSC).
var escapePattern = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(\x07|\x1b\\))`)

// sanitize removes escape sequences, invisible characters and secrets, and keeps the line breaks. It masks twice: a secret
// can contain a removed character, and a removed character can split a secret.
func sanitize(untrusted string, mask func(string) string) string {
	return mask(strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || unicode.IsSpace(r) {
			return r
		}
		return -1
	}, escapePattern.ReplaceAllString(mask(untrusted), "")))
}

var (
	// tomcatPagePattern matches Tomcat's error page in any language. Its paragraphs are the type, the message if there is one,
	// and a description of the status code.
	tomcatPagePattern = regexp.MustCompile(`<hr class="line" /><p><b>[^<]*</b> [^<]*</p>(?:<p><b>[^<]*</b> ([^<]*)</p>)?<p><b>[^<]*</b> `)
	// Each alternative also ends at the end of the text. Otherwise, repeated opening tags would take quadratic time.
	markupPattern = regexp.MustCompile(`(?is)<head\b.*?(</head>|<body\b[^>]*>|$)|<script\b.*?(</script>|$)|<style\b.*?(</style>|$)|<!--.*?(-->|$)|<[^>]*(>|$)`)
)

// messageLine returns the message of an error page as one line that is safe to show.
func messageLine(body string, mask func(string) string) string {
	return text.Abbreviate(sanitize(pageMessage(body), mask), maxLineBytes)
}

// pageMessage returns the message of Tomcat's error page, or the visible text of any other response.
func pageMessage(body string) string {
	if m := tomcatPagePattern.FindStringSubmatch(body); m != nil {
		return html.UnescapeString(m[1])
	}
	if !strings.HasPrefix(strings.TrimSpace(body), "<") {
		return body
	}
	// Redact needs the tags to recognize <password>value</password>.
	return html.UnescapeString(markupPattern.ReplaceAllString(secret.Redact(body), " "))
}

// failurePeriod is the time in which a group had a failure. end is zero while the failure lasts.
type failurePeriod struct{ start, end time.Time }

// includes allows for the time between the first symptom and the incident, and for a difference between the clocks.
func (p failurePeriod) includes(t time.Time) bool {
	const margin = 20 * time.Second
	return t.After(p.start.Add(-margin)) && (p.end.IsZero() || t.Before(p.end.Add(margin)))
}

// machineFailures are the causes about which a service has nothing to say.
var machineFailures = []catalog.Code{catalog.CauseOwnerLost, catalog.CauseOwnerRestarted, catalog.CauseLeaseExpired, catalog.CauseAgentStopped}

// findPeriod returns the time from which the excerpts of a group are shown. A planned start opens no incident, so the
// last failure may be long over while an overdue start keeps users waiting.
func findPeriod(state cluster.State, group string, now time.Time) (period failurePeriod, found bool) {
	if state.IsGroupDown(group) && !hasOutage(state.Incidents, group) && !state.Groups[group].Offline {
		return failurePeriod{start: now}, true
	}
	return findFailure(state.Incidents, group)
}

func hasOutage(log incident.Log, group string) bool {
	return slices.ContainsFunc(log.Active(), func(in incident.Incident) bool {
		return in.Subject.Group == group && in.Code == catalog.GroupDown
	})
}

// findFailure returns the period of a group's current failure, or else of its last one, if that is a failure of a service.
func findFailure(log incident.Log, group string) (period failurePeriod, found bool) {
	failures := slices.DeleteFunc(slices.Concat(log.Recent, log.Open), func(in incident.Incident) bool {
		return in.Subject.Group != group || !in.Code.IsFailure()
	})
	if len(failures) == 0 {
		return period, false
	}

	// An open failure of a service counts even if a node was lost later: the service may fail to start on the new owner.
	isAboutService := func(in incident.Incident) bool {
		return in.Code != catalog.VIPConflict && !slices.Contains(machineFailures, in.Cause.Code)
	}
	rank := func(in incident.Incident) int {
		switch {
		case !in.IsActive():
			return 0
		case !isAboutService(in):
			return 1
		}
		return 2
	}
	latest := slices.MaxFunc(failures, func(a, b incident.Incident) int { return cmp.Or(rank(a)-rank(b), a.Since.Compare(b.Since)) })
	if !isAboutService(latest) {
		return period, false
	}
	period = failurePeriod{latest.Since, latest.End}

	// A failover, or a failed start on the standby, is part of the outage in which it happens.
	for _, in := range failures {
		outage := failurePeriod{in.Since, in.End}
		if in.Code == catalog.GroupDown && latest.Code != catalog.GroupDown && in.Since.Before(period.start) && outage.includes(latest.Since) {
			period.start = in.Since
		}
	}
	return period, true
}

var numberPattern = regexp.MustCompile(`\d+`)

// mergeExcerpts puts the error pages first, and combines the excerpts whose ends differ only in numbers, such as times
// and process IDs.
func mergeExcerpts(all []api.Excerpt) []api.Excerpt {
	rank := func(x api.Excerpt) int { // A web server usually fails because of the Tomcat behind it.
		if x.Service == tomcatService {
			return 0
		}
		return 1
	}
	slices.SortFunc(all, func(a, b api.Excerpt) int {
		return cmp.Or(cmp.Compare(b.Kind, a.Kind), cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Nodes[0], b.Nodes[0]),
			cmp.Compare(a.Resource, b.Resource))
	})

	merged := []api.Excerpt{}
	indexes := map[string]int{}
	for _, x := range all {
		end := strings.Join(x.Lines[max(0, len(x.Lines)-api.ShortExcerptLines):], "\n")
		key := string(x.Kind) + numberPattern.ReplaceAllString(end, "0")
		i, isRepeated := indexes[key]
		switch {
		case !isRepeated:
			indexes[key] = len(merged)
			merged = append(merged, x)
		case !slices.Contains(merged[i].Nodes, x.Nodes[0]): // Apache passes on the error page of its Tomcat.
			merged[i].Nodes = append(merged[i].Nodes, x.Nodes[0])
		}
	}
	return merged
}

// Package year stores the results of the benchmark of a year, and turns them into the tables and the chart of
// docs/project/benchmarks.md. TestYear in test/e2e takes the measurements, and ./scripts/bench year runs both.
package year

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
)

// A System is one way to run the application.
type System struct {
	Name, Title string
	Software    string // The directory in test/year/systems.
	Machines    int
	Hot         bool // Tomcat runs on both members and replicates its sessions.

	restartsItself bool // A watchdog script and a hypervisor are assumed to act in place of the administrator.
}

// Systems lists the compared systems. The single server comes first, and each peer is followed by its counterpart.
var Systems = []System{
	{Name: "single", Title: "Single server", Software: "single", Machines: 1},
	{Name: "pacemaker", Title: "Pacemaker, cold", Software: "pacemaker", Machines: 3},
	{Name: "had-cold", Title: "had, cold", Software: "had", Machines: 3},
	{Name: "keepalived", Title: "keepalived, hot", Software: "keepalived", Machines: 2, Hot: true},
	{Name: "had-hot", Title: "had, hot", Software: "had", Machines: 3, Hot: true},
}

// restartedServer is never measured. It combines the results of the single server with shorter assumed waits.
var restartedServer = System{Name: "single", Title: "Single server, auto-restart", restartsItself: true}

// An Event is something that happens to every system during the year.
type Event struct {
	Name, Title string
	Runs        int // The result is the median of this odd number of runs.
	category    category
	// A cold standby cannot have less downtime than the single server has in floorEvent, plus floorWait.
	floorEvent string
	floorWait  time.Duration
}

// Users is the number of logged-in users in every event.
const Users = 20

// CrowdSize is the number of visitors in the event "crowd".
const CrowdSize = 1000

// pauseTolerance is how long all clusters wait for a server that may only be paused.
const pauseTolerance = 10 * time.Second

// Events lists the events in the order of their measurement. The long database events separate the crash from the hang,
// so that no system treats the hang as a repeated failure.
var Events = []Event{
	{"pause", "Snapshot pause", 5, unavoidable, "pause", 0},
	{"deployment", "Deployment", 1, plannedWork, "deployment", 0},
	{"broken-deployment", "Broken deployment", 1, plannedWork, "broken-deployment", 0},
	{"migration", "Migration", 1, plannedWork, "migration", 0},
	{"patch-night", "Patch night", 1, plannedWork, "deployment", 0},
	{"crash", "JVM crash", 1, serverFailures, "crash", 0},
	{"slow-database", "Slow database", 1, unavoidable, "slow-database", 0},
	{"database-outage", "Database outage", 1, unavoidable, "database-outage", 0},
	{"hang", "JVM hang", 1, serverFailures, "crash", pauseTolerance},
	{"switch-reboot", "Switch reboot", 1, unavoidable, "switch-reboot", 0},
	{"dead-server", "Dead server", 1, serverFailures, "crash", pauseTolerance},
	{"crowd", "Crowd", 1, unavoidable, "crowd", 0},
	{"deployment" + ApacheSuffix, "Deployment behind Apache", 1, unavoidable, "deployment" + ApacheSuffix, 0},
	{"crash" + ApacheSuffix, "JVM crash behind Apache", 1, unavoidable, "crash" + ApacheSuffix, 0},
}

// ApacheSuffix marks the events that are repeated with Apache in front of a cold Tomcat. They are not part of the year.
const ApacheSuffix = "-behind-apache"

// eventsIn returns the events of the given categories.
func eventsIn(categories ...category) []Event {
	return slices.DeleteFunc(slices.Clone(Events), func(e Event) bool { return !slices.Contains(categories, e.category) })
}

// Assumptions is the content of assumptions.toml, which describes the fields.
type Assumptions struct {
	ReactionTime   time.Duration      `toml:"reaction_time"`
	RepairTime     time.Duration      `toml:"repair_time"`
	WatchdogTime   time.Duration      `toml:"watchdog_time"`
	HypervisorTime time.Duration      `toml:"hypervisor_time"`
	TimesPerYear   map[string]float64 `toml:"times_per_year"`
}

// ReadAssumptions reads a file of assumptions. It returns an error unless every event has a frequency.
func ReadAssumptions(file string) (a Assumptions, err error) {
	if _, err := toml.DecodeFile(file, &a); err != nil {
		return a, fmt.Errorf("reading %s: %w", file, err)
	}
	for _, event := range Events {
		if _, ok := a.TimesPerYear[event.Name]; !ok {
			return a, fmt.Errorf("%s: add %q to times_per_year", file, event.Name)
		}
	}
	return a, nil
}

// A Key identifies one run of an event on a system. Runs are counted from 1.
type Key struct {
	System, Event string
	Run           int
}

func (k Key) String() string { return fmt.Sprintf("%s.%s.%d", k.System, k.Event, k.Run) }

// HasApache reports whether the run needs Apache in front of Tomcat.
func (k Key) HasApache() bool { return strings.HasSuffix(k.Event, ApacheSuffix) }

// listRuns returns the runs of an event on a system. There are none if the event does not apply to the system.
func listRuns(system System, event Event) (runs []Key) {
	for run := 1; run <= event.Runs; run++ {
		if key := (Key{system.Name, event.Name, run}); !system.Hot || !key.HasApache() {
			runs = append(runs, key)
		}
	}
	return runs
}

// A Cell is the result of one run.
type Cell struct {
	Key
	Commit string
	Date   time.Time
	Load   Load

	DowntimeSeconds  float64 // The average of all users, without SkippedWait.
	LogoutsPerUser   float64
	TwoActiveSeconds float64
	Requests         Requests
	FailedVisitors   int64        `json:",omitempty"` // The visitors of a crowd who got an error or no response.
	Commands         []string     `json:",omitempty"` // A record of what the administrator has done.
	SkippedWait      *SkippedWait `json:",omitempty"`
}

// Requests counts what all logged-in users have sent during a run.
type Requests struct {
	Total, Failed, StoredTwice int
	Uploads                    int // Only those that the application has confirmed.
	LostUploads                int // The application lacks them at the end of the run.
}

// A SkippedWait records that the service stayed down, and that the benchmark intervened sooner than a person would have.
type SkippedWait struct {
	AfterSeconds float64 // From the start of the event until the intervention.
	NeedsRepair  bool    // A server had to be repaired.
}

// Load describes how busy the machine was during a run. None of its fields depends on how well a system has reacted.
type Load struct {
	Processors        int
	Average           float64 // The mean of the one-minute load average.
	TimerDelaySeconds float64 // The longest delay of a timer in the process that simulates the users.
	TomcatInitSeconds float64 // The longest "Server initialization" in Tomcat's log, which precedes the application's start.
}

// ErrOverloaded means that a run does not count, because the machine was too busy.
var ErrOverloaded = errors.New("the machine was overloaded")

func (l Load) isOverloaded() bool { return l.TimerDelaySeconds > 0.5 || l.TomcatInitSeconds > 3 }

// Save writes the cell to its own file in dir, or returns ErrOverloaded.
func (c Cell) Save(dir string) error {
	if c.Load.isOverloaded() {
		return fmt.Errorf("%w: %+v", ErrOverloaded, c.Load)
	}
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}

	// An interrupted benchmark must not leave half a result.
	file := filepath.Join(dir, c.Key.String()+".json")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file+".part", append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".part", file)
}

// Results holds the saved cells.
type Results map[Key]Cell

// ReadResults reads the cells in dir, which need not exist.
func ReadResults(dir string) (Results, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil, err
	}
	results := Results{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var cell Cell
		if err := json.Unmarshal(text, &cell); err != nil {
			return nil, fmt.Errorf("reading %s: %w", file, err)
		}
		results[cell.Key] = cell
	}
	return results, nil
}

// Missing returns the runs of a system that have no result yet, in the order of Events.
func (r Results) Missing(system System) (missing []Key) {
	for _, event := range Events {
		for _, key := range listRuns(system, event) {
			if _, ok := r[key]; !ok {
				missing = append(missing, key)
			}
		}
	}
	return missing
}

// ThinkTime is the time between a response and the user's next request.
const ThinkTime = time.Second

// LostTime returns how long one request has left a user without service. The argument usual is the time that a working
// server needs for the page.
func LostTime(succeeded bool, took, usual time.Duration) time.Duration {
	const unnoticed = time.Second
	switch {
	case !succeeded:
		return took + ThinkTime
	case took-usual > unnoticed:
		return took - usual
	}
	return 0
}

// A metric is a quantity that the report shows.
type metric int

const (
	downtime metric = iota // in seconds
	failedRequests
	storedTwice
	lostUploads
	logouts
	twoActive // in seconds
	failedVisitors
)

// A figure is the value of a metric.
type figure struct {
	value          float64
	isMissing      bool    // At least one run has no result, so the value means nothing.
	isInapplicable bool    // The system does not have the event.
	assumed        float64 // The part of the value that is an assumed wait.
}

// A Report combines measurements and assumptions.
type Report struct {
	Assumptions
	Results
}

func (r Report) costOfRun(system System, c Cell, m metric) figure {
	switch {
	case m == failedRequests:
		return figure{value: float64(c.Requests.Failed)}
	case m == storedTwice:
		return figure{value: float64(c.Requests.StoredTwice)}
	case m == lostUploads:
		return figure{value: float64(c.Requests.LostUploads)}
	case m == logouts:
		return figure{value: c.LogoutsPerUser}
	case m == twoActive:
		return figure{value: c.TwoActiveSeconds}
	case m == failedVisitors:
		return figure{value: float64(c.FailedVisitors)}
	case c.SkippedWait == nil:
		return figure{value: c.DowntimeSeconds}
	}

	// The assumed wait replaces the time for which the benchmark has really waited.
	wait := r.assumedWait(system, *c.SkippedWait).Seconds()
	return figure{value: c.DowntimeSeconds - c.SkippedWait.AfterSeconds + wait, assumed: wait}
}

// assumedWait returns the time from a failure until Tomcat is killed, or until the dead server boots.
func (a Assumptions) assumedWait(system System, skipped SkippedWait) time.Duration {
	switch {
	case system.restartsItself && skipped.NeedsRepair:
		return a.HypervisorTime
	case system.restartsItself:
		return a.WatchdogTime
	case skipped.NeedsRepair:
		return a.ReactionTime + a.RepairTime
	}
	return a.ReactionTime
}

// costOfEvent returns the median of the runs.
func (r Report) costOfEvent(system System, event Event, m metric) figure {
	var runs []figure
	for _, key := range listRuns(system, event) {
		cell, ok := r.Results[key]
		if !ok {
			return figure{isMissing: true}
		}
		runs = append(runs, r.costOfRun(system, cell, m))
	}
	if len(runs) == 0 {
		return figure{isInapplicable: true}
	}
	slices.SortFunc(runs, func(a, b figure) int { return cmp.Compare(a.value, b.value) })
	return runs[len(runs)/2]
}

// floorOf returns the least downtime that an event can cause with a cold standby.
func (r Report) floorOf(event Event) figure {
	i := slices.IndexFunc(Events, func(e Event) bool { return e.Name == event.floorEvent })
	floor := r.costOfEvent(Systems[0], Events[i], downtime)
	floor.value += event.floorWait.Seconds()
	return floor
}

// costPerYear returns the sum of the events, weighted by their frequencies.
func (r Report) costPerYear(system System, m metric, events ...Event) (sum figure) {
	for _, event := range events {
		cost := r.costOfEvent(system, event, m)
		if cost.isMissing {
			return cost
		}
		sum.value += cost.value * r.TimesPerYear[event.Name]
		sum.assumed += cost.assumed * r.TimesPerYear[event.Name]
	}
	return sum
}

package drift

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
)

const (
	every    = time.Minute // between two looks
	maxAsked = 20          // files of a group of which the values are asked for
	maxNamed = 3           // files in a warning
	// unreadLooks is how many looks in a row must fail for a warning: a new WAR takes its time, and so does a failover.
	unreadLooks = 3
	// patience is longer than another node waits for an answer.
	patience = 15 * time.Second
)

// Question asks a node for its files of a group.
type Question struct {
	Group string `json:"group"`
	File  string `json:"file,omitempty"` // asks for the values in this one
}

// Answer has the Sums, or the Parts if the Question names a file.
type Answer struct {
	Sums
	Parts []Part `json:"parts,omitempty"`
}

// Config of a Guard. All fields are required.
type Config struct {
	Node  string
	Owner func(group string) string // now; empty: none
	Ask   func(ctx context.Context, node string, q Question) (Answer, error)
	News  func() // Warnings have changed
}

// Guard compares the files of this node with those of the owners.
type Guard struct {
	Config

	looking chan struct{} // a lock whose wait can be given up: full during a look
	mu      sync.Mutex
	groups  map[string][]Files
	readers map[string]*reader
	unread  map[string]unread // by group
	before  []Difference      // by the look before the newest one
	found   []Difference
}

// unread is a series of looks that have not compared the files of a group.
type unread struct {
	looks int
	why   string
}

// New returns a Guard that has nothing to compare.
func New(c Config) *Guard { return &Guard{Config: c, looking: make(chan struct{}, 1)} }

// Configure sets the files by group.
func (g *Guard) Configure(groups map[string][]Files) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.groups, g.readers, g.unread = groups, map[string]*reader{}, nil
	for name := range groups { // order-free: fills another map
		g.readers[name] = &reader{turn: fsutil.NewHangGuard()}
	}
}

// Compares reports whether there is anything to compare on this node.
func (g *Guard) Compares() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.groups) > 0
}

func (g *Guard) of(group string) ([]Files, *reader) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.groups[group], g.readers[group]
}

// Loop looks at intervals.
func (g *Guard) Loop(ctx context.Context) { g.loop(ctx, every) }

func (g *Guard) loop(ctx context.Context, every time.Duration) {
	for clock.Sleep(ctx, every) {
		g.Look(ctx)
	}
}

// Look compares now. What it has not compared when ctx ends is returned as such, and changes no warning.
func (g *Guard) Look(ctx context.Context) []Difference {
	select {
	case g.looking <- struct{}{}:
		defer func() { <-g.looking }()
	case <-ctx.Done():
		return []Difference{{Node: g.Node, What: Unread, Why: fsutil.ErrTimeout.Error()}}
	}
	g.mu.Lock()
	names := slices.Sorted(maps.Keys(g.groups))
	g.mu.Unlock()
	all := []Difference{}
	for _, group := range names {
		all = append(all, g.Compare(ctx, group)...)
	}
	if ctx.Err() != nil {
		return all
	}
	old := g.Warnings()
	g.mu.Lock()
	g.note(all)
	g.mu.Unlock()
	if !slices.Equal(old, g.Warnings()) {
		g.News()
	}
	return all
}

// note takes the result of a look. What differed in a group that could not be compared is likely to differ still. The
// caller holds mu.
func (g *Guard) note(all []Difference) {
	series, found := map[string]unread{}, slices.Clone(all)
	for _, d := range all {
		if d.What == Unread {
			series[d.Group] = unread{g.unread[d.Group].looks + 1, d.Why}
		}
	}
	for _, d := range g.found {
		if _, kept := series[d.Group]; kept && d.What != Unread && slices.ContainsFunc(g.before, d.sameFile) {
			found = append(found, d)
		}
	}
	g.before, g.found, g.unread = g.found, found, series
}

// Compare compares one group with its owner now, and changes no warning.
func (g *Guard) Compare(ctx context.Context, group string) (all []Difference) {
	files, _ := g.of(group)
	owner := g.Owner(group)
	if len(files) == 0 || owner == "" || owner == g.Node {
		return nil
	}
	there, err := g.Ask(ctx, owner, Question{Group: group})
	here, why := g.sums(ctx, group), ""
	switch {
	case here.Fault != "":
		why = here.Fault
	case err != nil:
		why = fmt.Sprintf("%s does not answer: %v", owner, err)
	case there.Fault != "":
		why = fmt.Sprintf("on %s: %s", owner, there.Fault)
	case here.Files == nil, there.Files == nil: // here: it has just changed
		why = owner + " follows another configuration"
	}
	if why != "" {
		return []Difference{{Group: group, Node: g.Node, Owner: owner, What: Unread, Why: why}}
	}
	var differ []Value
	required := false
	for _, f := range files {
		differ, required = append(differ, f.Differ...), required || f.Require
	}
	for i, d := range compare(here, there.Sums) {
		d.Group, d.Node, d.Owner, d.Required = group, g.Node, owner, required && d.What != Nowhere
		if d.What != Changed || i >= maxAsked {
			all = append(all, d)
			continue
		}
		mine := g.parts(ctx, group, d.File)
		if theirs, err := g.Ask(ctx, owner, Question{Group: group, File: d.File}); err == nil && mine != nil &&
			theirs.Parts != nil {
			all = append(all, inDetail(d, mine, theirs.Parts, differ)...)
		} else {
			all = append(all, d)
		}
	}
	return all
}

// Answer answers another node, which asks again later if that takes too long.
func (g *Guard) Answer(ctx context.Context, q Question) Answer {
	sums := g.sums(ctx, q.Group)
	if q.File == "" {
		return Answer{Sums: sums}
	}
	if sums.Files[q.File] == absent { // only what the configuration names is shown
		return Answer{}
	}
	return Answer{Parts: g.parts(ctx, q.Group, q.File)}
}

// sums reads until ctx ends, but returns when its patience does.
func (g *Guard) sums(ctx context.Context, group string) Sums {
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	files, r := g.of(group)
	if r == nil {
		return Sums{}
	}
	return r.read(ctx, wait, files)
}

// parts are the values in a file; nil: it is no text, or cannot be read now.
func (g *Guard) parts(ctx context.Context, group, file string) []Part {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_, r := g.of(group)
	if r == nil {
		return nil
	}
	all, _ := fsutil.RunGuarded(ctx, r.turn, func() (all []Part) {
		real, err := filepath.EvalSymlinks(file)
		if err != nil {
			return nil
		}
		if isProperties(file) { // read as properties, the lines of a key would be shown as the names of values
			file = real
		}
		if text, private, err := readText(real); err == nil {
			all, _ = parts(file, text, private)
		}
		return all
	})
	return all
}

// Warnings are what administrators must do: one for each group. What only one look has seen may be a deployment in
// progress.
func (g *Guard) Warnings() (all []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, group := range slices.Sorted(maps.Keys(g.groups)) {
		var names []string
		owner := ""
		for _, d := range g.found {
			if d.Group != group || d.What == Unread || !slices.ContainsFunc(g.before, d.sameFile) {
				continue
			}
			owner = d.Owner
			if name := d.File; !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		if u := g.unread[group]; u.looks >= unreadLooks {
			all = append(all, fmt.Sprintf("the files of group %s are not compared: %s", group, u.why))
		}
		if len(names) == 0 {
			continue
		}
		more := ""
		if len(names) > maxNamed {
			more = fmt.Sprintf(" and %d more", len(names)-maxNamed)
			names = names[:maxNamed]
		}
		all = append(all, fmt.Sprintf("files of group %s differ from those on %s: %s%s; `hactl drift diff` shows the values",
			group, owner, strings.Join(names, ", "), more))
	}
	return all
}

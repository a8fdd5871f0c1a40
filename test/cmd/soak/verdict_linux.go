package main

import (
	"fmt"
	"strings"
	"time"

	"hacluster/test/lab"
)

const (
	// every is the time between two requests of the client (lab.ClientOptions).
	every = 20 * time.Millisecond
	// busy is added to each outage of `hactl timing`, which assumes a quiet machine. The drills allow as much.
	busy = time.Second
	// crowd is the share of the time, in percent, in which somebody waits for a processor on a machine that has too much
	// to do. An agent that starts again is late there, for example.
	crowd = 50
	// unsent is how many sessions a crash may cost: Tomcat copies them in the background. The drills allow as many.
	unsent = 2
)

// entry is what came of an event or of a quiet time.
type entry struct {
	name      string
	unseen    bool          // no request may fail where the machine has time for all
	explained time.Duration // outage, by `hactl timing`, whose worst cases are those of docs/failures.md
	outage    time.Duration
	failed    int           // requests
	repeated  int           // requests of users that were carried out twice
	sessions  int           // that users have lost
	two       string        // how two nodes answered for the address
	sick      string        // why the cluster was not healthy afterwards
	stall     time.Duration // the longest time in which the machine itself was paused
	crowded   int           // percent of the time in which somebody waited for a processor
}

// wrong says what docs/failures.md does not explain.
func (e entry) wrong() string {
	most := e.explained + busy + e.stall
	note := ""
	if e.crowded > crowd {
		note = fmt.Sprintf(" (%d %% of the time something waited for a processor: the machine has too much to do)",
			e.crowded)
	}
	switch lost := time.Duration(e.failed) * every; {
	case e.two != "":
		return "two owners: " + e.two
	case e.sick != "":
		return "the cluster was not healthy afterwards: " + e.sick
	case e.repeated > 0:
		return fmt.Sprintf("%d requests were carried out twice", e.repeated)
	case e.sessions > unsent || e.unseen && e.sessions > 0:
		return fmt.Sprintf("%d users had to log in again", e.sessions)
	case e.unseen && e.failed > 0 && e.stall < lab.LongStall && note == "":
		return fmt.Sprintf("%d requests were lost, and none may be", e.failed)
	case e.outage > most || lost > most:
		return fmt.Sprintf("clients were without an answer for %s and lost %d requests, and %s are explained%s",
			e.outage.Round(time.Millisecond), e.failed, most.Round(time.Millisecond), note)
	}
	return ""
}

// verdict lists what is wrong with a run; nothing: all is well.
func verdict(entries []entry, l lines) (out []string) {
	for _, e := range entries {
		if wrong := e.wrong(); wrong != "" {
			out = append(out, e.name+": "+wrong)
		}
	}
	return append(out, l.grown()...)
}

// record is the line of a run in the file of --log.
type record struct {
	begun   time.Time
	length  time.Duration
	seed    uint64
	version string
	events  int
	wrong   []string
}

func (r record) String() string {
	said := "well"
	if len(r.wrong) > 0 {
		said = strings.Join(r.wrong, "; ")
	}
	return fmt.Sprintf("%s\t%s\tseed %d\t%s\t%d events\t%s\n", r.begun.UTC().Format(time.RFC3339),
		r.length.Round(time.Second), r.seed, r.version, r.events, strings.ReplaceAll(said, "\n", " "))
}

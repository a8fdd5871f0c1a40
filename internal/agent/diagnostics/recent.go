package diagnostics

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// The probes request only a few pages. This file finds the errors of a service that passes them, when an administrator asks.

type recentErrorsRequest struct {
	Group  string        `json:"group"`
	MaxAge time.Duration `json:"max_age_ns"`
}

// RecentErrors returns the errors that the services of a group have logged on its owner in the last maxLogAge, but after
// its last outage, whose errors Excerpts has. It returns none if the owner does not respond.
func (svc *Service) RecentErrors(ctx context.Context, group string) []api.Excerpt {
	state, request := svc.State(), recentErrorsRequest{Group: group, MaxAge: maxLogAge}
	for _, in := range slices.Concat(state.Incidents.Recent, state.Incidents.Open) {
		if in.Subject.Group == group && in.Code == catalog.GroupDown && !in.IsActive() {
			request.MaxAge = min(request.MaxAge, time.Since(in.End))
		}
	}

	// What a hot standby has logged before it became the owner did not affect the users.
	owner := state.Groups[group].Owner
	request.MaxAge = min(request.MaxAge, time.Since(state.Groups[group].Since))

	var found []agedExcerpt
	if owner == svc.Node {
		found = svc.readRecentErrors(ctx, request)
	} else if owner != "" && !svc.IsDown(owner) {
		found, _ = transport.Call(ctx, svc.Client, owner, recentErrorsRPC, request, rpcTimeout)
	}

	all := []api.Excerpt{}
	for _, x := range found {
		all = append(all, x.onNode(owner))
	}

	// The service that has failed last comes first. Within a minute, Tomcat stays before the web server that passes on its errors.
	all = mergeExcerpts(all)
	now := time.Now()
	slices.SortStableFunc(all, func(a, b api.Excerpt) int {
		return cmp.Compare(now.Sub(a.Time)/time.Minute, now.Sub(b.Time)/time.Minute)
	})
	return all
}

// readRecentErrors reads the logs of this node. It gives up on a file system that hangs.
func (svc *Service) readRecentErrors(ctx context.Context, request recentErrorsRequest) []agedExcerpt {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	select {
	case svc.Saved.recentSlots <- struct{}{}:
	case <-ctx.Done():
		return nil
	}

	result := make(chan []agedExcerpt, 1)
	go func() {
		defer func() { <-svc.Saved.recentSlots }()
		var found []agedExcerpt
		for _, s := range svc.Specs() {
			if s.Group != request.Group || s.Address.IsValid() {
				continue
			}
			if x, hasErrors := svc.Saved.findRecentErrors(ctx, s, time.Now().Add(-request.MaxAge)); hasErrors {
				found = append(found, x)
			}
		}
		result <- found
	}()
	select {
	case found := <-result:
		return found
	case <-ctx.Done():
		return nil
	}
}

// A recentLog is the end of one log of a service.
type recentLog struct {
	text, source string
	writtenAt    time.Time // of its last message
}

// findRecentErrors searches all logs of a service. Tomcat writes the exceptions of a request to the log of its host, and
// not to its output.
func (x *Excerpts) findRecentErrors(ctx context.Context, s resources.Spec, since time.Time) (excerpt agedExcerpt, found bool) {
	var files logFiles
	if processes, _ := driver.ProcessesByAge(ctx, s); len(processes) > 0 { // Without a process, the output must do.
		files = openLogs(serviceProcesses(ctx, s, processes[0].PID), configuredUser(ctx, s))

		// A restart or a rollback has probably repaired what the previous process has logged.
		if startedAt := processes[0].StartedAt; startedAt.After(since) {
			since = startedAt
		}
	}
	defer files.close()

	var logs []recentLog
	for _, f := range files {
		if isMessageLog(f.name) && !f.changed.Before(since) {
			logs = append(logs, recentLog{proc.DropPartialLine(f.tail(), logBytes), f.name, f.changed})
		}
	}
	log, failedAt := findLatestError(logs, since)

	// The journal has no times, and may repeat the errors of a file. It is preferred only for what it has got since.
	outputSince := since
	if !failedAt.IsZero() {
		outputSince = failedAt.Add(2 * time.Second)
	}
	output := recentLog{driver.LogTail(ctx, s, outputSince), describeOutput(s), time.Now()}
	if _, at := findLatestError([]recentLog{output}, outputSince); !at.IsZero() {
		log, failedAt = output, at
	}
	if failedAt.IsZero() {
		return excerpt, false
	}

	// Masking is slow, so it is spent only on this log, and not on stack frames.
	isFrame := func(line string) bool {
		return framePattern.MatchString(strings.TrimSpace(priorityPattern.ReplaceAllString(line, "")))
	}
	mask := x.newMask(s, log.source)
	log.text = sanitize(strings.Join(slices.DeleteFunc(strings.Split(log.text, "\n"), isFrame), "\n"), mask)
	lines := listLines(log.selectErrors(since))
	return agedExcerpt{Resource: s.Name, Service: nameService(s), Kind: api.ExcerptErrors, Lines: lines, Age: time.Since(failedAt),
		Source: text.Abbreviate(mask(log.source), maxLineBytes)}, len(lines) > 0
}

// findLatestError returns the log that has the latest error, and the time of that error. The time is zero if there is no error.
func findLatestError(logs []recentLog, since time.Time) (latest recentLog, failedAt time.Time) {
	for _, log := range logs {
		messages := log.selectErrors(since)
		if len(messages) == 0 {
			continue
		}
		if at := log.writtenAt.Add(-messages[0].age); at.After(failedAt) {
			latest, failedAt = log, at
		}
	}
	return latest, failedAt
}

// selectErrors returns as many errors as a short display can show, apart from those of Tomcat's start. The latest error comes
// first, because a log does not say that an earlier one has been repaired.
func (log recentLog) selectErrors(since time.Time) []logMessage {
	messages := parseLog(log.text)
	messages = dropStart(messages[findBeginning(messages, log.writtenAt.Sub(since)):])
	messages = dropRepetitions(slices.DeleteFunc(messages, func(m logMessage) bool { return m.severity != severityError }))
	slices.Reverse(messages)
	messages = messages[:min(len(messages), api.ShortExcerptLines)]
	for len(listLines(messages)) > api.ShortExcerptLines {
		messages = messages[:len(messages)-1]
	}
	return messages
}

package diagnostics

import (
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
	return mergeExcerpts(all)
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

// findRecentErrors searches all logs of a service, the latest first. Tomcat writes the exceptions of a request to the log of
// its host, and not to its output.
func (x *Excerpts) findRecentErrors(ctx context.Context, s resources.Spec, since time.Time) (excerpt agedExcerpt, found bool) {
	search := func(log, source string, writtenAt time.Time) (agedExcerpt, bool) {
		// Masking is slow, so it is spent neither on a log without errors nor on stack frames.
		if len(selectErrors(log, writtenAt.Sub(since))) == 0 {
			return agedExcerpt{}, false
		}
		isFrame := func(line string) bool {
			return framePattern.MatchString(strings.TrimSpace(priorityPattern.ReplaceAllString(line, "")))
		}
		log = strings.Join(slices.DeleteFunc(strings.Split(log, "\n"), isFrame), "\n")
		mask := x.newMask(s, source)
		lines := selectErrors(sanitize(log, mask), writtenAt.Sub(since))
		return agedExcerpt{Resource: s.Name, Service: nameService(s), Kind: api.ExcerptErrors, Lines: lines,
			Source: text.Abbreviate(mask(source), maxLineBytes)}, len(lines) > 0
	}

	var files logFiles
	if processes, _ := driver.ProcessesByAge(ctx, s); len(processes) > 0 { // Without a process, the output must do.
		files = openLogs(serviceProcesses(ctx, s, processes[0].PID), configuredUser(ctx, s))
	}
	defer files.close()
	for _, f := range files {
		if !isMessageLog(f.name) || f.changed.Before(since) {
			continue
		}
		if excerpt, found = search(proc.DropPartialLine(f.tail(), logBytes), f.name, f.changed); found {
			return excerpt, true
		}
	}
	return search(driver.LogTail(ctx, s, since), describeOutput(s), time.Now())
}

// selectErrors returns the latest errors of a log that a short display can show, apart from those of Tomcat's start. maxAge
// counts from the last message.
func selectErrors(log string, maxAge time.Duration) []string {
	messages := parseLog(log)
	messages = dropStart(messages[findBeginning(messages, maxAge):])
	messages = dropRepetitions(slices.DeleteFunc(messages, func(m logMessage) bool { return m.severity != severityError }))
	messages = messages[max(0, len(messages)-api.ShortExcerptLines):]
	for len(listLines(messages)) > api.ShortExcerptLines {
		messages = messages[1:]
	}
	return listLines(messages)
}

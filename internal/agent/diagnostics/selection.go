package diagnostics

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
)

// This file chooses the lines of a log that explain a failure. Tomcat continues after most errors, so the end of its log
// is usually the same as after a good start.

const (
	// maxExcerptLines limits the end of a log in which no error is recognized.
	maxExcerptLines = 20
	// endLines is how many of the last lines are enough to show how far a service has come.
	endLines = 3
	// maxCauses is how many exceptions of a stack trace are kept. The innermost one may come from deep inside a library: a
	// wrong password of a keystore ends in a BadPaddingException.
	maxCauses = 2
)

type severity int

const (
	severityUnknown severity = iota
	severityRoutine
	severityWarning
	severityError
)

// A logMessage is one line of a log, with the exceptions of its stack trace.
type logMessage struct {
	line       string
	severity   severity
	exceptions []string      // outermost first
	age        time.Duration // see setAges
}

// selectLines returns the lines of a log that an administrator should read first, in their original order. hasWorked means
// that the service has passed its probes since its start, which then does not belong to the failure.
func selectLines(log string, hasWorked bool, mask func(string) string) []string {
	messages := parseLog(sanitize(log, mask))
	messages = messages[findBeginning(messages, maxLogAge):]
	if hasWorked {
		messages = dropStart(messages)
	}
	messages = dropRepetitions(messages)
	if all := listLines(messages); len(all) <= api.ShortExcerptLines {
		return all
	}

	// The latest error is the current problem, and the first one may be its cause. Many warnings appear in every good start.
	var preferred []int
	for _, wanted := range []severity{severityError, severityWarning} {
		var found []int
		for i, m := range slices.Backward(messages) {
			if m.severity == wanted {
				found = append(found, i)
			}
		}
		preferred = slices.Concat(preferred, found[:min(1, len(found))], found[max(0, len(found)-1):], found)

		// A program that exits may give its reason in any words.
		if last := len(messages) - 1; wanted == severityError && messages[last].severity != severityRoutine {
			for i := last; i > last-endLines && i >= 0 && messages[i].severity != severityRoutine; i-- {
				preferred = append(preferred, i)
			}
		}
	}

	hasProblem := slices.ContainsFunc(messages, func(m logMessage) bool { return m.severity >= severityWarning })
	if all := listLines(messages); !hasProblem && messages[len(messages)-1].severity == severityRoutine {
		return all[len(all)-endLines:]
	} else if !hasProblem {
		return all[max(0, len(all)-maxExcerptLines):]
	}

	// Every display shows ShortExcerptLines, so none cuts off an error.
	chosen := make([]logMessage, len(messages))
	for _, i := range preferred {
		previous := chosen[i]
		if chosen[i] = messages[i]; len(listLines(chosen)) > api.ShortExcerptLines {
			chosen[i] = previous
		}
	}
	return listLines(chosen)
}

var (
	// priorityPattern matches the prefix with which driver.LogTail marks an error or a warning in the journal.
	// Debian's Tomcat also writes such prefixes if its output goes to a file.
	priorityPattern = regexp.MustCompile(`^<[0-7]>`)
	// framePattern matches a frame of a Java stack trace, and the note about omitted frames. Tomcat's warnings about leaked
	// threads list frames without "at".
	framePattern = regexp.MustCompile(`^((at )?[\w$.@/<>+-]+\.[\w$<>]+\([\w$. :-]*\)( ~?\[.*\])?|\.\.\. \d+ (more|common frames omitted))$`)
	// exceptionPattern matches the first line of a stack trace, or of its cause.
	exceptionPattern = regexp.MustCompile(`^(Caused by: |Exception in thread ".*?" )?[\w$.]+\.[\w$]*(Exception|Error)(\$\w+)?([:;]|$)`)
	// jspPattern matches a message that names a JSP, and sourcePattern the lines with which Tomcat continues it.
	jspPattern    = regexp.MustCompile(`\[\S+\.jsp[xf]?\]`)
	sourcePattern = regexp.MustCompile(`^(\d+:( |$)|Stacktrace:)`)
)

// parseLog splits a log into messages. It leaves out empty lines and stack frames.
func parseLog(log string) (messages []logMessage) {
	isQuoting := false
	for line := range strings.Lines(log) {
		priority := priorityPattern.FindString(line)
		line = text.OneLine(line[len(priority):])
		if line == "" || framePattern.MatchString(line) {
			continue
		}
		line = text.Abbreviate(line, maxLineBytes)

		// The message about a failed JSP continues with numbered lines of its source, which would separate it from its exception.
		isQuoting = isQuoting && sourcePattern.MatchString(line)
		if isQuoting {
			continue
		}
		isQuoting = jspPattern.MatchString(line)

		m := logMessage{line: line, severity: classifyLine(line, priority)}
		if len(messages) > 0 && exceptionPattern.MatchString(line) {
			last := &messages[len(messages)-1]
			awaitsTrace := len(last.exceptions) == 0 && !exceptionPattern.MatchString(last.line)
			if last.severity >= severityWarning && (awaitsTrace || strings.HasPrefix(line, "Caused by: ")) {
				last.addException(line)
				continue
			}
		}
		messages = append(messages, m)
	}
	setAges(messages)
	return messages
}

// addException keeps the innermost maxCauses exceptions. A wrapper that only repeats the message of its cause is dropped.
func (m *logMessage) addException(line string) {
	_, message, _ := strings.Cut(strings.TrimPrefix(line, "Caused by: "), ": ")
	m.exceptions = slices.DeleteFunc(m.exceptions, func(outer string) bool { return message != "" && strings.HasSuffix(outer, ": "+message) })
	m.exceptions = append(m.exceptions[max(0, len(m.exceptions)-maxCauses+1):], line)
}

var (
	// levelPattern matches the name of a level near the beginning of a line, as Java, its logging libraries and Apache write
	// it. Its groups are the errors, the warnings and the routine messages. Java translates the names.
	levelPattern = regexp.MustCompile(`^(?:.{0,80}?[ \[:])??(?:` +
		`(SEVERE|ERROR|FATAL|CRITICAL|SCHWERWIEGEND|GRAVE|ALLVARLIG|重大|심각|严重|嚴重|(?:error|crit|alert|emerg)\]|^Error)|` +
		`(WARN(?:ING|UNG)?|AVERTISSEMENT|ADVERT[EÊ]NCIA|AVVERTENZA|VARNING|警告|경고|warn\])|` +
		`(INFO\p{Lu}*|DEBUG|TRACE|CONFIG|FINE[RST]*|NOTE|情報|信息|資訊|정보|(?:notice|info|debug)\]))(?:[ \]:]|$)`)
	// routinePattern matches the last messages of Tomcat's start and stop, which have no level in the journal.
	routinePattern = regexp.MustCompile(`^(Server startup in |(Starting|Pausing|Stopping|Destroying) ProtocolHandler \[)`)
	// problemPattern matches the words with which a line without a level reports a problem.
	problemPattern = regexp.MustCompile(`(?i)\b(errors?|exception|fail(s|ed|ure)?|fatal|panic|cannot|could not|unable|invalid|denied|refused)\b`)
)

// classifyLine returns the severity of a line. priority is its prefix, or "".
func classifyLine(line, priority string) severity {
	level := levelPattern.FindStringSubmatch(line)
	switch {
	case priority > "<4>":
		return severityRoutine
	case priority == "<4>":
		return severityWarning
	case priority != "", exceptionPattern.MatchString(line), level != nil && level[1] != "":
		return severityError
	case level != nil && level[2] != "":
		return severityWarning
	case level != nil, routinePattern.MatchString(line):
		return severityRoutine
	case problemPattern.MatchString(line):
		return severityWarning
	}
	return severityUnknown
}

var (
	// changePattern matches the message with which a running Tomcat begins to replace or reload an application.
	changePattern = regexp.MustCompile(`startup\.HostConfig\.(undeploy|reload) |^(Undeploying|Reloading) context \[`)
	// bannerPattern matches the first messages of a start in a log file. The warnings about server.xml precede the version.
	bannerPattern = regexp.MustCompile(`startup\.VersionLoggerListener\.log |SetPropertiesRule\.begin `)
	// timePattern matches the date and the time of day at the beginning of a line in the log files of Tomcat and Apache.
	timePattern = regexp.MustCompile(`^(\d\d-\S+-\d{4}|\[\w+ \w+ \d\d) (\d\d:\d\d:\d\d)`)
)

// setAges computes how long before the last message each message was logged. A line without a time counts as late as the next one.
func setAges(messages []logMessage) {
	var age time.Duration
	var later time.Time
	var laterDate string
	for i, m := range slices.Backward(messages) {
		// The names of the months depend on the language, so dates are only compared. Threads may log slightly out of order.
		if match := timePattern.FindStringSubmatch(m.line); match != nil {
			at, _ := time.Parse(time.TimeOnly, match[2])
			gap := later.Sub(at)
			if gap < -time.Minute || match[1] != laterDate {
				gap += 24 * time.Hour
			}
			if !later.IsZero() {
				age += gap
			}
			later, laterDate = at, match[1]
		}
		messages[i].age = age
	}
}

// findBeginning returns the index of the first message that may concern the current failure. Earlier messages are older
// than the latest start or redeployment, or more than maxAge older than the last message.
func findBeginning(messages []logMessage, maxAge time.Duration) int {
	for i, m := range slices.Backward(messages) {
		beginsBanner := bannerPattern.MatchString(m.line) && (i == 0 || !bannerPattern.MatchString(messages[i-1].line))
		switch {
		case m.age > maxAge:
			return i + 1
		case beginsBanner, changePattern.MatchString(m.line):
			return i
		}
	}
	return 0
}

// startedPattern matches the last message of Tomcat's start: by its method in a log file, and by its English text in the journal.
var startedPattern = regexp.MustCompile(`startup\.Catalina\.start |^Server startup in `)

// dropStart returns the messages that follow the latest start of Tomcat.
func dropStart(messages []logMessage) []logMessage {
	for i, m := range slices.Backward(messages) {
		if m.severity == severityRoutine && startedPattern.MatchString(m.line) {
			return messages[i+1:]
		}
	}
	return messages
}

// dropRepetitions keeps the latest of the messages that differ only in numbers. A failing service logs the same lines for
// each request, with other times and thread numbers.
func dropRepetitions(messages []logMessage) (kept []logMessage) {
	seen := map[string]bool{}
	for _, m := range slices.Backward(messages) {
		if key := numberPattern.ReplaceAllString(m.line+strings.Join(m.exceptions, ""), "0"); !seen[key] {
			seen[key] = true
			kept = append(kept, m)
		}
	}
	slices.Reverse(kept)
	return kept
}

// listLines returns the lines of the messages other than zero ones. An exception that several messages share appears once.
func listLines(messages []logMessage) (lines []string) {
	for _, m := range messages {
		if m.line != "" {
			lines = append(lines, m.line)
		}
		for _, exception := range m.exceptions {
			if !slices.Contains(lines, exception) {
				lines = append(lines, exception)
			}
		}
	}
	return lines
}

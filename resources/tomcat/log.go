package tomcat

import (
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

// apps is what the log of a Tomcat says of its web applications. The texts of the messages are translated, so only the
// methods that write them count, and the paths in brackets.
type apps struct {
	started   bool     // every application has been deployed, or has failed
	begun     bool     // the log has a line of this start
	whole     bool     // it was read from the beginning of this start on
	deploying []string // in this order
	failed    []failure

	reading *string // cause to which the lines of a stack trace belong; nil: none
	suspect string  // an application that has failed if a stack trace follows
	causes  []cause // of the logs of applications
}

// failure is an application that was not deployed.
type failure struct{ app, why string }

// cause is an error that an application has logged.
type cause struct{ time, why string }

// head matches the first line of a message (org.apache.juli.OneLineFormatter): time, thread, method and text.
var head = regexp.MustCompile(`^\S+ (\d\d:\d\d:\d\d\.\d+) .*?\[[^\]]*\] ([\w.$]+)\.(\w+) (.*)$`)

// quoted matches what a message is about.
var quoted = regexp.MustCompile(`\[([^\]]*)\]`)

const (
	ofHost    = "org.apache.catalina.startup.HostConfig"
	ofContext = "org.apache.catalina.core.StandardContext"
	ofServer  = "org.apache.catalina.startup.Catalina"
	ofVersion = "org.apache.catalina.startup.VersionLoggerListener"
)

// An application can write to the log, and what is read of it goes into each heartbeat.
const maxName, maxApps = 80, 20

// read takes a line of the log of the server.
func (a *apps) read(line string) {
	m := head.FindStringSubmatch(line)
	if m == nil {
		a.trace(line)
		return
	}
	a.reading, a.suspect = nil, ""
	about := quoted.FindAllStringSubmatch(m[4], -1)
	switch method := m[2] + "." + m[3]; {
	case method == ofServer+".load", m[2] == ofVersion: // it begins anew; the former run may be in the same file
		*a = apps{begun: true, whole: true, causes: a.causes}
	case method == ofServer+".start" && strings.ContainsAny(m[4], "0123456789"): // how long it took; else it has failed
		a.begun, a.started, a.deploying = true, true, nil
	case m[2] == ofHost && strings.HasPrefix(m[3], "deploy") && len(about) > 0:
		a.begun = true
		a.deploy(nameOf(about[0][1]), len(about) > 1)
	case m[2] == ofHost && m[3] == "undeploy" && len(about) > 0:
		a.forget(nameAt(about[0][1]))
	case m[2] == ofHost && m[3] == "reload" && len(about) > 0:
		a.suspect = nameAt(about[0][1])
		a.forget(a.suspect)
	case method == ofContext+".startInternal" && len(about) > 0 && (about[0][1] == "" || about[0][1][0] == '/'):
		if why := a.fail(nameAt(about[0][1])); *why == "" {
			*why = a.causeAt(m[1])
		}
	}
}

// deploy notes the beginning of a deployment, or its end. A method that names an application once more before the end
// has an error to tell, or only a warning.
func (a *apps) deploy(app string, ended bool) {
	i := slices.Index(a.deploying, app)
	switch {
	case ended && i >= 0:
		a.deploying = slices.Delete(a.deploying, i, i+1)
	case ended:
	case i >= 0:
		a.suspect = app
	default:
		a.forget(app)
		a.deploying = append(a.deploying[max(0, len(a.deploying)-maxApps+1):], app)
	}
}

func (a *apps) forget(app string) {
	a.failed = slices.DeleteFunc(a.failed, func(f failure) bool { return f.app == app })
}

// fail notes that an application was not deployed, and returns where the cause belongs.
func (a *apps) fail(app string) (why *string) {
	i := slices.IndexFunc(a.failed, func(f failure) bool { return f.app == app })
	if i < 0 {
		a.failed = append(a.failed[max(0, len(a.failed)-maxApps+1):], failure{app: app})
		i = len(a.failed) - 1
	}
	return &a.failed[i].why
}

// readCauses takes a line of the log of the applications of a host.
func (a *apps) readCauses(line string) {
	m := head.FindStringSubmatch(line)
	if m == nil {
		a.trace(line)
		return
	}
	const most = 20
	a.causes = append(a.causes[max(0, len(a.causes)-most):], cause{time: m[1]})
	a.reading, a.suspect = &a.causes[len(a.causes)-1].why, ""
}

// causeAt is the newest error that was logged at a time of day, or before.
func (a *apps) causeAt(time string) string {
	for _, c := range slices.Backward(a.causes) {
		if c.why != "" && c.time <= time {
			return c.why
		}
	}
	return ""
}

// trace takes a line below a message: the last cause in a stack trace is the first that happened.
func (a *apps) trace(line string) {
	line = strings.TrimSpace(line)
	root, caused := strings.CutPrefix(line, "Caused by: ")
	if a.suspect != "" && exception.MatchString(root) {
		a.reading, a.suspect = a.fail(a.suspect), ""
	}
	if a.reading == nil || !caused && *a.reading != "" || !exception.MatchString(root) {
		return
	}
	*a.reading = text.Abbreviate(secret.Redact(root), 160) // "No suitable driver found for jdbc:...&password=..."
}

// exception matches the line that names one.
var exception = regexp.MustCompile(`^[\w.$]+\.[\w$]+(?:: .*)?$`)

// nameAt is the name of an application by its context path: that of its file.
func nameAt(path string) string {
	return nameOf(strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", "#"))
}

// nameOf is the name of an application by its file or its folder.
func nameOf(path string) string {
	path = strings.TrimRight(path, `/\`)
	name := path[strings.LastIndexAny(path, `/\`)+1:]
	name = strings.TrimSuffix(strings.TrimSuffix(name, ".war"), ".xml")
	if name == "" {
		return "ROOT"
	}
	return text.Abbreviate(name, maxName)
}

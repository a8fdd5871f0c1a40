package tomcat

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// logParser derives the state of the web applications from Tomcat's log lines. The messages are localized, so
// it relies on the logging method, the level and the arguments in brackets. testdata/translations.txt has the texts.
type logParser struct {
	startupComplete bool     // whether every application has been deployed or has failed
	sawStartup      bool     // whether any line of this startup was seen
	sawBeginning    bool     // whether this startup was read from its first line without gaps
	deploying       []string // applications whose deployment is in progress, oldest first
	deployed        []string // applications whose latest deployment has ended, perhaps with a failure
	failed          []failure
	isOutOfMemory   bool // whether an OutOfMemoryError was logged since the startup or the latest redeployment began
	redeployments   redeployments
	sessions        sessionErrors

	startupTook time.Duration     // as logged at the end of the startup, or 0
	sources     map[string]string // the files from which at most maxApps applications were deployed, by name

	failedConnectors []connectorFailure
	// oldConnectors is how many of failedConnectors belong to a startup whose initialization has ended. Tomcat logs
	// failures of the initialization before the message that marks a new startup.
	oldConnectors int

	traceTarget *string // receives the root cause of the following stack trace, unless nil
	suspect     string  // application that counts as failed if a stack trace follows
	causes      []cause // recent messages from the application logs

	unreadException string // the root cause of the latest stack trace, until the logReader takes it
}

// failure describes an application whose deployment failed.
type failure struct{ app, why string }

// connectorFailure describes a connector that Tomcat could not initialize or start.
type connectorFailure struct{ name, why string }

// connectorPattern captures the name of a connector, as in Connector["http-nio-8080"] or Connector[AJP/1.3-8009].
var connectorPattern = regexp.MustCompile(`\[Connector\["?(.+?)"?\]\]`)

// cause is an error that an application has logged, with its time of day.
type cause struct{ time, why string }

var headerPattern = java.TomcatLogHeader

// bracketPattern matches the arguments in the text of a message.
var bracketPattern = regexp.MustCompile(`\[([^\]]*)\]`)

// durationPattern matches a number in the format of any locale. It is negative if the clock was set back.
var durationPattern = regexp.MustCompile(`^[-−]?\pN[^\pL]*$`)

// The names of two levels in all languages into which Java translates them.
var (
	levelSevere  = []string{"SEVERE", "SCHWERWIEGEND", "GRAVE", "ALLVARLIG", "重大", "심각", "严重", "嚴重"}
	levelWarning = []string{"WARNING", "WARNUNG", "AVERTISSEMENT", "ADVERTENCIA", "ADVERTÊNCIA", "AVVERTENZA", "VARNING", "警告", "경고"}
)

// hasLevel reports whether the level of a line that matches headerPattern has one of the names.
func hasLevel(line string, names []string) bool {
	return slices.Contains(names, strings.SplitN(line, " ", 4)[2])
}

const (
	hostConfigClass    = "org.apache.catalina.startup.HostConfig"
	contextClass       = "org.apache.catalina.core.StandardContext"
	catalinaClass      = "org.apache.catalina.startup.Catalina"
	lifecycleClass     = "org.apache.catalina.util.LifecycleBase"
	serviceClass       = "org.apache.catalina.core.StandardService"
	versionLoggerClass = "org.apache.catalina.startup.VersionLoggerListener"
)

// These limits protect the heartbeats, which carry the results. Any application can write to the log.
const (
	maxAppNameLength   = 80
	maxExceptionLength = 320 // The messages of JDBC drivers often end with the cause.
	maxApps            = 20
)

// parseServerLine processes one line of the catalina log.
func (p *logParser) parseServerLine(line string) {
	m := headerPattern.FindStringSubmatch(line)
	if m == nil {
		p.parseTraceLine(line)
		return
	}
	p.traceTarget, p.suspect = nil, ""
	timeOfDay, class, method, message := m[1], m[2], m[3], m[4]
	if p.recordSessionError(line, class, method, message) {
		return
	}

	args := bracketPattern.FindAllStringSubmatch(message, -1)
	switch {
	case class == catalinaClass && method == "load", class == versionLoggerClass:
		// A new startup begins. The same file may also contain the previous run.
		connectors := p.failedConnectors[p.oldConnectors:]
		if class == versionLoggerClass { // This message precedes the initialization.
			connectors = nil
		}
		*p = logParser{sawStartup: true, sawBeginning: true, causes: p.causes, failedConnectors: connectors,
			oldConnectors: len(connectors)}
	case class == catalinaClass && method == "start":
		// Only the message for a successful startup contains a number, its duration.
		if strings.ContainsAny(message, "0123456789") {
			p.sawStartup = true
			p.startupComplete, p.startupTook = true, parseMilliseconds(message)
			p.deploying, p.redeployments = nil, nil
		}
		p.oldConnectors = len(p.failedConnectors)
	case class == lifecycleClass && method == "handleSubClassException", class == serviceClass && method != "stopInternal":
		p.recordConnectorFailure(message)
	case class == contextClass && method == "reload":
		if !hasLevel(line, levelSevere) { // A reload continues after an error.
			p.recordReload(message)
		}
	case len(args) == 0: // The message is not about an application.
	case class == hostConfigClass && strings.HasPrefix(method, "deploy"):
		p.sawStartup = true
		finished := len(args) > 1 && durationPattern.MatchString(args[1][1])
		if len(args) == 1 || finished { // Other messages are warnings, with arguments in an order that depends on the language.
			p.recordSource(args[0][1])
			p.recordDeployment(appNameFromFile(args[0][1]), finished)
		}
	case class == hostConfigClass && method == "undeploy":
		app := appNameFromContext(args[0][1])
		p.clearFailure(app)
		p.forgetDeployed(app)
		p.redeployments.record(app, phaseUndeployed)
	case class == hostConfigClass && method == "reload":
		p.suspect = appNameFromContext(args[0][1])
		p.clearFailure(p.suspect)
	case class == contextClass && method == "startInternal" && isContextName(args[0][1]):
		why := p.recordFailure(appNameFromContext(args[0][1]))
		if *why == "" {
			*why = p.causeAt(timeOfDay)
		}
	}
}

// numberPattern matches a number whose digits are grouped as in any locale, with its sign.
var numberPattern = regexp.MustCompile(`[-−]?\d[^\pL\]]*`)

// parseMilliseconds returns the duration in a message such as "Server startup in [1,234] milliseconds", or 0.
func parseMilliseconds(message string) time.Duration {
	digits := strings.Map(func(r rune) rune {
		if strings.ContainsRune("-−0123456789", r) {
			return r
		}
		return -1
	}, numberPattern.FindString(message))
	n, err := strconv.ParseUint(digits, 10, 24) // The number is negative or huge if the clock was set during the startup.
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Millisecond
}

// recordSource records the WAR file, descriptor or directory from which an application is deployed.
func (p *logParser) recordSource(path string) {
	if p.sources == nil {
		p.sources = map[string]string{}
	}
	if app := appNameFromFile(path); p.sources[app] != "" || len(p.sources) < maxApps {
		p.sources[app] = strings.Clone(path) // The line is a part of a large buffer.
	}
}

// recordReload records the beginning or the end of a reload. Some translations omit the application or its brackets.
func (p *logParser) recordReload(message string) {
	m := bracketPattern.FindStringSubmatch(message)
	switch {
	case m != nil:
		p.redeployments.recordReload(appNameFromContext(m[1]))
	case strings.Contains(message, "開始"): // "Started". Only the Japanese of Tomcat 9 omits the application at the beginning.
		p.redeployments.record("(unknown)", phaseReloading)
	default:
		p.redeployments.finishLatestReload()
	}
}

// recordConnectorFailure records the connector that an error message names, if any.
func (p *logParser) recordConnectorFailure(message string) {
	m := connectorPattern.FindStringSubmatch(message)
	if m == nil || len(p.failedConnectors) == maxApps {
		return
	}
	name := text.Abbreviate(m[1], maxAppNameLength)
	p.failedConnectors = append(p.failedConnectors, connectorFailure{name: name})
	p.traceTarget = &p.failedConnectors[len(p.failedConnectors)-1].why
}

// isContextName reports whether s is a context path, perhaps with a version, as in "/shop##002" or "##002".
func isContextName(s string) bool {
	path := resources.WithoutVersion(s)
	return path == "" || path[0] == '/'
}

// recordDeployment records the beginning or the end of a deployment. A further message about the application
// before the end is either an error or a warning; only a stack trace tells them apart.
func (p *logParser) recordDeployment(app string, finished bool) {
	i := slices.Index(p.deploying, app)
	switch {
	case finished && i >= 0:
		p.deploying = slices.Delete(p.deploying, i, i+1)
		p.redeployments.record(app, phaseFinished)
		p.forgetDeployed(app)
		p.deployed = append(p.deployed[max(0, len(p.deployed)-maxApps+1):], app)
	case finished:
	case i >= 0:
		p.suspect = app
	default:
		p.isOutOfMemory = p.isOutOfMemory && !p.startupComplete
		p.clearFailure(app)
		p.redeployments.record(app, phaseDeploying)
		p.deploying = append(p.deploying[max(0, len(p.deploying)-maxApps+1):], app)
	}
}

func (p *logParser) forgetDeployed(app string) {
	p.deployed = slices.DeleteFunc(p.deployed, func(other string) bool { return other == app })
}

// listDeployed returns resources.Status.Deployed.
func (p *logParser) listDeployed() (names []string) {
	for _, app := range p.deployed {
		isBundled := installation.IsBundledName(app) && !strings.HasSuffix(p.sources[app], ".war")
		if !isBundled && !p.hasFailed(app) {
			names = append(names, resources.WithoutVersion(app))
		}
	}
	return names
}

func (p *logParser) hasFailed(app string) bool {
	return slices.ContainsFunc(p.failed, func(f failure) bool { return f.app == app })
}

func (p *logParser) clearFailure(app string) {
	p.failed = slices.DeleteFunc(p.failed, func(f failure) bool { return f.app == app })
}

// recordFailure records that the deployment of an application failed, and returns a pointer to its cause.
func (p *logParser) recordFailure(app string) (why *string) {
	i := slices.IndexFunc(p.failed, func(f failure) bool { return f.app == app })
	if i < 0 {
		p.failed = append(p.failed[max(0, len(p.failed)-maxApps+1):], failure{app: app})
		i = len(p.failed) - 1
	}
	return &p.failed[i].why
}

// parseAppLine processes one line of the localhost log, to which applications write.
func (p *logParser) parseAppLine(line string) {
	m := headerPattern.FindStringSubmatch(line)
	if m == nil {
		p.parseTraceLine(line)
		return
	}
	if p.recordSessionError(line, m[2], m[3], m[4]) {
		return
	}

	const limit = 20
	p.causes = append(p.causes[max(0, len(p.causes)-limit):], cause{time: m[1]})
	p.traceTarget, p.suspect = &p.causes[len(p.causes)-1].why, ""
}

// causeAt returns the latest error that was logged at or before a time of day, or "".
func (p *logParser) causeAt(time string) string {
	for _, c := range slices.Backward(p.causes) {
		if c.why != "" && c.time <= time {
			return c.why
		}
	}
	return ""
}

// parseTraceLine processes a continuation line. The last "Caused by" line of a stack trace is the root cause.
func (p *logParser) parseTraceLine(line string) {
	line = strings.TrimSpace(line)
	root, caused := strings.CutPrefix(line, "Caused by: ")
	if !exceptionPattern.MatchString(root) {
		return
	}
	if caused && strings.Contains(root, "BadPaddingException") {
		return // It is the cause of "keystore password was incorrect", which says more.
	}
	p.isOutOfMemory = p.isOutOfMemory || strings.HasPrefix(root, java.OutOfMemoryError)
	p.recordException(root, caused)
	if p.suspect != "" {
		p.traceTarget = p.recordFailure(p.suspect)
		p.suspect = ""
	}
	if p.traceTarget == nil {
		return
	}
	if caused && !proc.OmitsServer(root, *p.traceTarget) || *p.traceTarget == "" {
		*p.traceTarget = text.Abbreviate(secret.Redact(root), maxExceptionLength) // A JDBC URL may contain a password.
	}
}

// recordException notes a line that begins a stack trace or names its cause.
func (p *logParser) recordException(line string, isCause bool) {
	class, _, _ := strings.Cut(line, ":")
	if !strings.HasSuffix(class, "Exception") && !strings.HasSuffix(class, "Error") {
		return // A message of several lines may contain a host name or a property.
	}
	if isCause && proc.OmitsServer(line, p.unreadException) {
		return
	}
	p.unreadException = line
}

// takeException returns the latest exception since the previous call without secrets, or "".
func (p *logParser) takeException(secrets map[string]string) string {
	line := secret.RedactKnown(p.unreadException, secrets)
	p.unreadException = ""
	return text.Abbreviate(secret.RedactJavaLog(secret.Redact(line)), maxExceptionLength)
}

// isCauseOfFailure reports whether an exception is already reported with a failed deployment or connector.
func (p *logParser) isCauseOfFailure(exception string) bool {
	return slices.ContainsFunc(p.failed, func(f failure) bool { return f.why == exception }) ||
		slices.ContainsFunc(p.failedConnectors, func(f connectorFailure) bool { return f.why == exception })
}

// exceptionPattern matches a line that names an exception.
var exceptionPattern = regexp.MustCompile(`^[\w.$]+\.[\w$]+(?:: .*)?$`)

// appNameFromContext returns the base file name of the application with a context name. See isContextName.
func appNameFromContext(name string) string {
	name = strings.TrimPrefix(name, "/")
	if resources.WithoutVersion(name) == "" {
		name = "ROOT" + name
	}
	return appNameFromFile(strings.ReplaceAll(name, "/", "#"))
}

// appNameFromFile returns the name of an application, given its WAR file, descriptor or directory.
func appNameFromFile(path string) string {
	path = strings.TrimRight(path, `/\`)
	name := path[strings.LastIndexAny(path, `/\`)+1:]
	name = strings.TrimSuffix(strings.TrimSuffix(name, ".war"), ".xml")
	if name == "" {
		return "ROOT"
	}
	return text.Abbreviate(name, maxAppNameLength)
}

package health

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// rootApplication is Tomcat's name for the application at the path "/".
const rootApplication = "ROOT"

// healthDirectories are where Spring Boot, MicroProfile, JHipster and Quarkus put the health pages of an application.
var healthDirectories = []string{"actuator", "health", "management", "q"}

// healthPageName matches the other usual names of such a page.
var healthPageName = regexp.MustCompile(`(?i)^(health|ready|status)|^(ping|a?live|livez|liveness|server-status)$`)

// isHealthPage guesses whether a page is meant for monitoring rather than for users.
func isHealthPage(path string) bool {
	parts := strings.Split(strings.TrimSuffix(path, "/"), "/")
	isHealthDirectory := func(part string) bool { return slices.Contains(healthDirectories, part) }
	return slices.ContainsFunc(parts, isHealthDirectory) || healthPageName.MatchString(parts[len(parts)-1])
}

// Path returns the path that an HTTP probe requests, or "" for other probes.
func (s Spec) Path() string {
	u, err := url.Parse(s.ForNode("127.0.0.1").URL)
	if err != nil || s.Kind != KindHTTP {
		return ""
	}
	return "/" + strings.TrimPrefix(u.Path, "/")
}

// applicationAt guesses which application serves a path. A wrong guess usually splits one application in two, which
// causes an alert instead of a restart.
func applicationAt(path string) string {
	first, _, isDirectory := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !isDirectory || first == "" || slices.Contains(healthDirectories, first) {
		return rootApplication
	}
	return first
}

// applicationsOf returns the application of each probe. It is "" for a probe that only shows that the server lives.
func applicationsOf(specs []Spec) []string {
	names := make([]string, len(specs))
	var deciding []string
	for i, s := range specs {
		names[i] = s.Application
		if names[i] == "" && s.Kind == KindHTTP {
			names[i] = applicationAt(s.Path())
		}
		if names[i] != "" && !s.AlertOnly && !slices.Contains(deciding, names[i]) {
			deciding = append(deciding, names[i])
		}
	}

	// Nothing shows what a script or a balancer probe checks, unless there is only one application.
	unnamed := "(unnamed)"
	if len(deciding) == 1 {
		unnamed = deciding[0]
	}
	for i, s := range specs {
		if names[i] == "" && (s.Kind == KindScript || s.Kind == KindBalancer) {
			names[i] = unnamed
		}
	}
	return names
}

// requestsDeployment reports whether the probe checks the web application that Tomcat knows by a base file name, such as
// "ROOT", "shop" or "shop#admin".
func (c *probeConfig) requestsDeployment(name string) bool {
	contextPath := "/" + strings.ReplaceAll(name, "#", "/") + "/"
	return c.application == name || c.path != "" && (applicationAt(c.path) == name || strings.HasPrefix(c.path+"/", contextPath))
}

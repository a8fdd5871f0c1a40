package main

import (
	"runtime"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

func versionCommand(e *env) *cli.Command {
	return &cli.Command{Name: "version", Usage: "Show the versions of hactl and the agent",
		UsageText: "hactl version",
		Action:    withoutArgs(e.printVersions)}
}

// versions is the output of `version -o json`.
type versions struct {
	Hactl api.Version  `json:"hactl"`
	Agent *api.Version `json:"agent,omitempty"`
}

func (e *env) printVersions(c *cli.Context) error {
	r := versions{Hactl: api.Version{Version: version, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}}
	a, err := callAgent(c.Context, e, defaultTimeout, (*api.Client).Version)
	if err == nil {
		r.Agent = &a
	}
	if e.JSON {
		return e.printJSON(r)
	}
	e.printf("hactl  %s  %s %s/%s\n", r.Hactl.Version, r.Hactl.Go, r.Hactl.OS, r.Hactl.Arch)
	if r.Agent == nil {
		e.printf("had    %s\n", wrap("unknown: "+err.Error(), 7, 7))
		return nil
	}
	e.printf("had    %s  %s %s/%s on %s\n", sanitize(r.Agent.Version), sanitize(r.Agent.Go), sanitize(r.Agent.OS),
		sanitize(r.Agent.Arch), sanitize(r.Agent.Node))
	return nil
}

package main

import (
	"context"
	"strings"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

func consoleCommand(e *env) *cli.Command {
	return &cli.Command{Name: "console", Usage: "Print a one-time login link for the web console",
		Description: "The link is valid for one minute and for one browser, which then has your role for 12 hours. The " +
			"console must be turned on with a [console] table in had.toml.",
		UsageText: "hactl console",
		Action:    withoutArgs(func(c *cli.Context) error { return e.printConsoleLink(c.Context) })}
}

func (e *env) printConsoleLink(ctx context.Context) error {
	link, err := callAgent(ctx, e, defaultTimeout, (*api.Client).Console)
	if err != nil {
		return err
	}
	if e.JSON {
		return e.printJSON(link)
	}
	e.printf("%s\n", strings.Join(link.URLs, "\n"))
	e.progressf("The link is valid for %s and works only once. To avoid a certificate warning in the browser, set `cert` "+
		"and `key` under [console] in had.toml to a certificate from your organization.", timefmt.Setting(link.TTL))
	return nil
}

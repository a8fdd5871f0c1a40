package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

// notifyTimeout is longer than the longest timeout of a receiver.
const notifyTimeout = 70 * time.Second

func notifyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "notify", Usage: "Test notifications",
		UsageText: "hactl notify test",
		Subcommands: []*cli.Command{
			{Name: "test", Usage: "Send a test notification and show the response of each receiver", ArgsUsage: "[NAME]",
				Description: "The leader sends the notification to the receiver NAME, or to all receivers in cluster.toml.",
				UsageText:   "hactl notify test\nhactl notify test mail",
				Action: func(c *cli.Context) error {
					if c.Args().Len() > 1 {
						return usagef("name one receiver, or omit the argument to test all receivers", "\"notify test\" accepts "+
							"only one receiver, but got %d", c.Args().Len())
					}
					return e.sendTestNotification(c.Context, c.Args().First())
				}},
		}}
}

// sendTestNotification sends a test notification to a receiver, or to all if receiver is empty.
func (e *env) sendTestNotification(ctx context.Context, receiver string) error {
	reply, err := e.sendWithTimeout(ctx, notifyTimeout,
		api.NotifyTestRequest{Receiver: receiver})
	if err != nil {
		return err
	}
	if e.JSON {
		if err := e.printJSON(reply.Notified); err != nil {
			return err
		}
	} else {
		t := table{head: []string{"RECEIVER", "DELIVERED", "RESPONSE"}}
		for _, a := range reply.Notified {
			t.add(a.Receiver, yesNo(a.Error == ""), cmp.Or(a.Error, a.Response))
		}
		e.printTable(t)
		e.printf("\n%s\n", reply.Message)
	}
	if slices.ContainsFunc(reply.Notified, func(a api.NotifyResult) bool { return a.Error != "" }) {
		return exitError(exitFailed)
	}
	return nil
}

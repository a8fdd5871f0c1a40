package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

// notifyTimeout is longer than the longest timeout of a receiver.
const notifyTimeout = 70 * time.Second

func notifyCommand(e *env) *cli.Command {
	return &cli.Command{Name: "notify", Usage: "messages about what happens",
		Subcommands: []*cli.Command{
			{Name: "test", Usage: "send a test message from the leader, and show what the receivers answer", ArgsUsage: "[NAME]",
				Action: func(c *cli.Context) error {
					if c.Args().Len() > 1 {
						return usagef("name one receiver, or none for all", "%d receivers are too many", c.Args().Len())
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
		t := table{head: []string{"RECEIVER", "TAKEN", "ANSWER"}}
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

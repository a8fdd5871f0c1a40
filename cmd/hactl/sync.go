package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
)

// maxSyncRounds limits the deployments of one command. New files can reveal further differences, for example when a
// configuration file includes another file.
const maxSyncRounds = 3

func syncCommand(e *env) *cli.Command {
	return &cli.Command{Name: "sync", Usage: "Copy changed files from the owner to the standby", ArgsUsage: "[PATH...]",
		Description: "The cluster copies the files that `hactl config drift` compares, and removes those that were removed on the " +
			"owner. A PATH limits the command to that file or directory. The owner keeps running. A service that runs on the " +
			"standby restarts, and gets its previous files back if it then fails.\n\n" +
			"If a file was already different when the cluster first compared it, or the cluster cannot tell which copy is newer, " +
			"you must give its PATH to replace it, unless the standby has the default from a package. The standby keeps the previous settings and keys for 30 days.\n\n" +
			"The exit code is 1 if nothing is copied of a PATH that differs. A file that is newer on the standby is replaced only with --from. If --from names a standby, the group moves " +
			"before its owner receives files. Files with per-node values, such as jvmRoute, and files from the packages of " +
			"Tomcat and Apache are never copied.\n\n" +
			"In a script, always name the paths, so that an intruder's files are not copied too. The command needs the admin " +
			"role. Windows members are not supported yet.",
		UsageText: "hactl sync\nhactl sync --yes /var/lib/tomcat10/webapps/idm.war\nhactl sync --from tomcat1",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "Copy the files of `NODE`, even if they are older (default: the owner's newer files)"},
			&cli.StringFlag{Name: "group", Usage: "Copy only the files of `GROUP` (default: all groups)"},
			allowOlderFlag(), yesFlag(), e.dryRunFlag()},
		Action: func(c *cli.Context) error {
			req := api.SyncRequest{Group: c.String("group"), From: c.String("from"), AllowOlder: c.Bool("allow-older")}
			for _, name := range c.Args().Slice() {
				if name == "" { // An unset variable in a script must not select the current directory.
					return usagef("name a file or a directory", "a path is empty")
				}
				if absolute, err := filepath.Abs(name); err == nil && !path.IsAbs(name) {
					name = absolute
				}
				req.Paths = append(req.Paths, name)
			}
			return (&syncCmd{deployCmd: deployCmd{env: e, Yes: c.Bool("yes")}}).run(c.Context, req)
		}}
}

// syncCmd implements `hactl sync`, which starts and watches a deployment for each group whose files differ.
type syncCmd struct {
	deployCmd
	warnings []string // of all replies so far
}

func (cmd *syncCmd) run(ctx context.Context, req api.SyncRequest) error {
	e := cmd.env
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	groups := []string{req.Group}
	if req.Group == "" {
		groups = nil
		for _, g := range st.Groups {
			groups = append(groups, g.Name)
		}
	}
	if len(groups) == 0 {
		return refusef("add a service with `hactl protect`", "the cluster has no groups")
	}

	// A refusal for one group must not leave the standbys of the other groups behind.
	result := api.Reply{Unchanged: true}
	var messages []string
	var failures []error
	for _, req.Group = range groups {
		reply, err := cmd.syncGroup(ctx, req)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		messages, result.Effects = append(messages, reply.Message), append(result.Effects, reply.Effects...)
		result.BlockingFiles = append(result.BlockingFiles, reply.BlockingFiles...)
		if !reply.Unchanged {
			result.Unchanged, result.Deployment, result.Outage = false, reply.Deployment, result.Outage || reply.Outage
		}
	}
	if len(failures) > 0 {
		return errors.Join(failures...)
	}

	result.Message = strings.Join(messages, "; ")
	if len(result.BlockingFiles) > 0 {
		result.Message += ". A switchover is still refused because of " + protect.ListFew(result.BlockingFiles) +
			". For the remedy, run `hactl config drift`"
	}
	if e.JSON {
		result.Warnings = cmd.warnings
	}
	return e.handleReply(ctx, result, false, nil)
}

// syncGroup copies the files of one group. It succeeds only if a new comparison finds nothing more to copy.
func (cmd *syncCmd) syncGroup(ctx context.Context, req api.SyncRequest) (api.Reply, error) {
	e := cmd.env
	plan, err := cmd.send(ctx, api.AsDryRun(req))
	if err != nil || plan.Unchanged || e.DryRun {
		return plan, err
	}

	var effects []string
	uncopied := slices.Clone(plan.UncopiedPaths)
	for range maxSyncRounds {
		effects = append(effects, plan.Effects...)
		reply, err := cmd.carryOut(ctx, req, plan)
		if err != nil {
			return reply, err
		}

		req.SkipNewer = true
		if plan, err = cmd.send(ctx, api.AsDryRun(req)); err != nil {
			return plan, fmt.Errorf("files were copied, but the sync is incomplete: %w", err)
		}
		uncopied = slices.DeleteFunc(uncopied, func(path string) bool { return !slices.Contains(plan.UncopiedPaths, path) })
		if plan.Unchanged && len(uncopied) > 0 {
			return plan, refusef("run `hactl config drift` for the remedy",
				"other files were copied, but nothing of %s, although it differs", text.WithoutBackticks(strings.Join(uncopied, ", ")))
		}
		if plan.Unchanged {
			reply.Effects, reply.BlockingFiles = effects, plan.BlockingFiles
			reply.Message = "the " + reply.Deployment.Name() + " is complete"
			if len(reply.BlockingFiles) > 0 {
				reply.Message = "the " + reply.Deployment.Name() + " has left files that differ"
			}
			return reply, nil
		}

		// After a failover, the next round would copy in a direction that the user has not asked for.
		if plan.Deployment.Sync.From != reply.Deployment.Sync.From {
			break
		}
	}
	return plan, refusef("run `hactl config drift`. If the application writes these files, exclude them as that command shows",
		"files were copied, but these files still differ: %s", text.WithoutBackticks(strings.Join(plan.Deployment.FileNames(), ", ")))
}

// carryOut shows a plan, asks for confirmation, and waits for the result.
func (cmd *syncCmd) carryOut(ctx context.Context, req api.SyncRequest, plan api.Reply) (api.Reply, error) {
	e := cmd.env
	if !e.JSON {
		for _, effect := range plan.Effects {
			e.progressf("%s", sanitize(effect))
		}
	}
	if !cmd.Yes {
		if err := e.confirm(ctx); err != nil {
			return plan, err
		}
	}

	req.Upload = plan.Deployment.Upload
	reply, err := cmd.send(ctx, req)
	if err != nil {
		return reply, err
	}
	if reply.Deployment == nil {
		return reply, refusef("run the command again", "the files have changed since the plan was made. Nothing was copied")
	}
	d, _, err := cmd.awaitResult(ctx, *reply.Deployment)
	if err != nil {
		return reply, err
	}

	task := d.Name()
	switch d.Result {
	case cluster.DeploymentSucceeded:
		return api.Reply{Deployment: &d, Outage: plan.Outage}, nil
	case cluster.DeploymentRolledBack:
		return reply, rolledBackf(d.Group, "correct the problem, and run the command again",
			"the %s has failed, and all members have their previous files: %s", task, d.Failure)
	}
	return reply, failedf("check `hactl status` and `hactl config drift`, and run the command again",
		"the %s has failed and was not undone: %s", task, d.Failure)
}

// send sends a request, and prints the warnings that are new.
func (cmd *syncCmd) send(ctx context.Context, req api.Request) (reply api.Reply, err error) {
	err = cmd.retry(ctx, func() (err error) {
		reply, err = cmd.env.sendWithTimeout(ctx, api.SyncTimeout, req)
		return err
	})

	reply.Warnings = slices.DeleteFunc(reply.Warnings, func(w string) bool { return slices.Contains(cmd.warnings, w) })
	cmd.warnings = append(cmd.warnings, reply.Warnings...)
	if !cmd.env.JSON {
		cmd.env.printWarnings(reply)
	}
	return reply, err
}

// printSync prints an entry of `hactl deploy --list`.
func (e *env) printSync(d cluster.Deployment) {
	e.printf("%s\n", sanitize(fmt.Sprintf("Sync %d of %s from %s, %s, by %s: %s", d.Number, d.Group, d.Sync.From, e.formatTime(d.Since),
		cmp.Or(d.By, "an unknown user"), cmp.Or(d.Result, "in progress"))))
	for _, f := range d.Files {
		checksum := cmp.Or(f.SHA256, "(checksum hidden)")
		if f.IsRemoved {
			checksum = "(removed)"
		}
		e.printf("  %s  %s\n", sanitize(checksum), sanitize(f.To))
	}
	if d.Sync.More > 0 {
		e.printf("  and %d more\n", d.Sync.More)
	}
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/app/deploy"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

const (
	deployRetryTimeout = time.Minute    // Long enough for an election or an agent restart.
	deployWaitTimeout  = 24 * time.Hour // The cluster has its own time limits.
	databaseNote       = "Changes to the database are not undone."
)

func deployCommand(e *env) *cli.Command {
	return &cli.Command{Name: "deploy", Usage: "Install a WAR file or other files on all members", ArgsUsage: "[FILE...]",
		Description: "The cluster installs the files on the standby, moves the group there, checks it, and then installs them " +
			"on the other members. If the service fails with the new files, every member gets its previous files back. " +
			databaseNote + " After the upload, the cluster continues even if hactl is interrupted.\n\n" +
			"A WAR file or an executable jar replaces the file from which the service loads that application. If all members " +
			"run the file already, nothing changes. Other files need --to. A " +
			"relative path starts in CATALINA_BASE. The destination must belong to the installation of the service, or be " +
			"in the deploy_dirs of the resource. A replaced file keeps its owner and mode. A new file gets the " +
			"owner of its directory, the group of the service and the mode 0640.\n\n" +
			"The command needs the admin role. Windows members are not supported yet.",
		UsageText: "hactl deploy idm.war\nhactl deploy idm-2.3.war --to idm.war\nhactl deploy cert.pem key.pem --to conf/\n" +
			"hactl deploy --rollback",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "to", Usage: "Install as the file or into the directory `PATH`. Use it once, or once for each file"},
			&cli.StringFlag{Name: "resource", Usage: "Deploy to `[GROUP/]RESOURCE` (default: the only service or the only Tomcat)"},
			&cli.BoolFlag{Name: "no-rollback", Usage: "Keep the new files after a failure, for a version that migrates the database"},
			&cli.BoolFlag{Name: "rollback", Usage: "Restore the files that the latest deployment has replaced"},
			&cli.BoolFlag{Name: "allow-data-loss", Usage: "Remove files that were added or edited in the unpacked application"},
			&cli.BoolFlag{Name: "allow-unused", Usage: "Install a WAR file even if Tomcat would not load it"},
			&cli.BoolFlag{Name: "allow-different", Usage: "Continue even if the members would end with different versions"},
			allowOlderFlag(),
			&cli.BoolFlag{Name: "list", Usage: "Show who deployed which files, with their checksums"},
			yesFlag(), e.dryRunFlag()},
		Action: func(c *cli.Context) error {
			cmd := &deployCmd{env: e, Paths: c.Args().Slice(), To: c.StringSlice("to"), Yes: c.Bool("yes"),
				Request: api.DeployRequest{Resource: c.String("resource"), Rollback: c.Bool("rollback"), NoRollback: c.Bool("no-rollback"),
					AllowDataLoss: c.Bool("allow-data-loss"), AllowUnused: c.Bool("allow-unused"), AllowDifferent: c.Bool("allow-different"),
					AllowOlder: c.Bool("allow-older")}}
			hasFiles, isRollback := len(cmd.Paths)+len(cmd.To) > 0, cmd.Request.Rollback
			switch {
			case c.Bool("list") && (hasFiles || isRollback || c.IsSet("resource")):
				return usagef("run `hactl deploy --list` alone", "--list cannot be combined with files or other options")
			case c.Bool("list"):
				return e.listDeployments(c.Context)
			case isRollback && (hasFiles || cmd.Request.NoRollback):
				return usagef("run `hactl deploy --rollback` alone", "--rollback cannot be combined with files, --to or --no-rollback")
			case !isRollback && len(cmd.Paths) == 0:
				return usagef("for example: `hactl deploy idm.war`", `"deploy" needs a file`)
			case len(cmd.To) > 1 && len(cmd.To) != len(cmd.Paths) || slices.Contains(cmd.To, ""):
				return usagef("use --to once with a directory, or once for each file", "the values of --to do not match the files")
			}
			return cmd.run(c.Context)
		}}
}

// deployCmd implements `hactl deploy`. It uploads the files and starts the deployment. After that it only watches.
type deployCmd struct {
	env       *env
	Paths, To []string
	Yes       bool
	Request   api.DeployRequest
}

func (cmd *deployCmd) run(ctx context.Context) error {
	e := cmd.env
	for i := range cmd.Paths {
		file, err := cmd.describeFile(i)
		if err != nil {
			return err
		}
		cmd.Request.Files = append(cmd.Request.Files, file)
	}

	plan, err := e.sendWithTimeout(ctx, api.DeployCheckTimeout, api.AsDryRun(cmd.Request))
	if err != nil {
		return err
	}

	// Files that were edited in the unpacked application are not lost if the new WAR file contains them.
	isUploaded := plan.NeedsUpload
	if plan.NeedsUpload {
		if err := cmd.uploadAll(ctx, plan); err != nil {
			return err
		}
		if plan, err = e.sendWithTimeout(ctx, api.DeployCheckTimeout, api.AsDryRun(cmd.Request)); err != nil {
			return err
		}
	}
	if plan.Unchanged {
		return e.handleReply(ctx, plan, false, nil)
	}

	st, err := e.fetchStatus(ctx)
	if err != nil {
		return err
	}
	group, _ := st.FindGroup(plan.Deployment.Group)
	replicationWarnings := cmd.warnReplicationEnds(plan)
	plan.Warnings = append(plan.Warnings, replicationWarnings...)
	if !plan.KeepsOwner {
		plan.Warnings = append(plan.Warnings, warnDependencyUnreachable(st, group.Name)...)
	}
	switch {
	case plan.KeepsOwner:
		group.Sessions = ""
	case len(replicationWarnings) > 0, plan.EndsSessions && group.Sessions == cluster.SessionsShared:
		group.Sessions = cluster.SessionsLost
	}
	plan.Effects = append(plan.Effects, cmd.describeCost(group)...)
	if e.DryRun {
		return e.handleReply(ctx, plan, false, nil)
	}
	if !e.JSON {
		for _, effect := range plan.Effects {
			e.progressf("%s", e.fold(effect, 0))
		}
		e.printWarnings(plan)
	}
	if !cmd.Yes {
		if err := e.confirm(ctx); err != nil {
			return err
		}
	}

	if !isUploaded {
		if err := cmd.uploadAll(ctx, plan); err != nil {
			return err
		}
	}

	// The group may have failed over during the prompt or the upload, which is not a move of this deployment.
	err = cmd.retry(ctx, func() (err error) {
		st, err = e.fetchStatus(ctx)
		return err
	})
	if err != nil {
		return err
	}
	e.watchMoves(st, group.Name)

	var reply api.Reply
	err = cmd.retry(ctx, func() (err error) {
		reply, err = e.sendWithTimeout(ctx, api.DeployCheckTimeout, cmd.Request)
		return err
	})
	if err != nil {
		return err
	}
	if !e.JSON {
		isShown := func(warning string) bool { return slices.Contains(plan.Warnings, warning) }
		e.printWarnings(api.Reply{Warnings: slices.DeleteFunc(slices.Clone(reply.Warnings), isShown)})
	}
	reply.Warnings = append(reply.Warnings, replicationWarnings...)
	return cmd.follow(ctx, reply)
}

// uploadAll sends the files of a plan to the members.
func (cmd *deployCmd) uploadAll(ctx context.Context, plan api.Reply) error {
	// From here on, the request must mean exactly what the plan shows.
	cmd.Request.Upload, cmd.Request.Resource = plan.Deployment.Upload, plan.Deployment.Group+"/"+plan.Deployment.Resource
	for i := range cmd.Paths {
		err := cmd.upload(ctx, plan.Deployment.Group, i)
		if ctx.Err() != nil {
			return refusef("run the command again", "the upload was interrupted; nothing was changed")
		}
		if err != nil {
			return fmt.Errorf("the upload has failed, and nothing was changed: %w", err)
		}
	}
	return nil
}

// describeFile checks a local file and computes its checksum.
func (cmd *deployCmd) describeFile(i int) (cluster.DeployedFile, error) {
	name := cmd.Paths[i]
	d := cluster.DeployedFile{Name: filepath.Base(name)}
	switch len(cmd.To) {
	case len(cmd.Paths):
		d.To = cmd.To[i]
	case 1:
		d.To = strings.TrimSuffix(cmd.To[0], "/") + "/"
	}

	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return d, refusef("name a WAR file or other single files", "%s is not a regular file", name)
	}
	file, err := os.Open(name)
	if err != nil {
		return d, err
	}
	defer file.Close()

	stop := cmd.env.newProgress().showUntil("checking " + d.Name)
	defer stop()
	if d.SHA256, d.Size, err = deploy.Checksum(file); err != nil || !deploy.IsWAR(d) {
		return d, err
	}
	if _, err := deploy.CheckWAR(file, d.Size); err != nil {
		return d, refusef("build or copy the file again", "%s is not a valid WAR file: %v", name, err)
	}
	return d, nil
}

// describeCost says what the deployment means for the users of a group, and what happens if it fails.
func (cmd *deployCmd) describeCost(g api.GroupStatus) (lines []string) {
	switch g.Sessions {
	case cluster.SessionsMoved:
		lines = append(lines, "Saved sessions move with the group.")
	case cluster.SessionsShared:
		lines = append(lines, "Tomcat is configured to share its sessions.")
	case cluster.SessionsLost:
		lines = append(lines, "Users will have to log in again.")
	}

	switch {
	case cmd.Request.Rollback:
		return append(lines, databaseNote)
	case cmd.Request.NoRollback:
		return append(lines, "If the new files do not work, they stay installed, and the service may stay down.")
	}
	return append(lines, "If the new files do not work, the previous files are restored. "+databaseNote)
}

// warnDependencyUnreachable warns before a working service is stopped that may be unable to start again.
func warnDependencyUnreachable(st api.Status, group string) (warnings []string) {
	for _, in := range st.Incidents {
		if in.Code == catalog.DependencyUnreachable && in.Subject.Group == group {
			warnings = append(warnings, fmt.Sprintf("%s. If the application needs it to start, even a good version can fail. "+
				"Check `hactl why %s` before you deploy", in.CauseMessage.String(), group))
		}
	}
	return warnings
}

// upload sends one file to the members.
func (cmd *deployCmd) upload(ctx context.Context, group string, i int) error {
	e, described := cmd.env, cmd.Request.Files[i]
	client, err := e.connect()
	if err != nil {
		return err
	}
	file, err := os.Open(cmd.Paths[i])
	if err != nil {
		return err
	}
	defer file.Close()

	progress := e.newProgress()
	for offset := int64(0); ; {
		chunk := api.Chunk{Group: group, Upload: cmd.Request.Upload, File: i, Offset: offset,
			Data: make([]byte, min(api.ChunkBytes, described.Size-offset))}
		if _, err := io.ReadFull(file, chunk.Data); err != nil {
			return refusef("run the command again", "reading %s: %v", cmd.Paths[i], err)
		}
		err := cmd.retry(ctx, func() error {
			ctx, cancel := e.withTimeout(ctx, deployRetryTimeout)
			defer cancel()
			return client.Upload(ctx, chunk)
		})
		if err != nil {
			return err
		}

		offset += int64(len(chunk.Data))
		const barWidth = 20
		progress.show(fmt.Sprintf("uploading %s [%-*s] %d%% of %s", truncate(described.Name, 20), barWidth,
			strings.Repeat("=", int(barWidth*offset/max(1, described.Size))), 100*offset/max(1, described.Size), text.FormatSize(described.Size)))
		if offset == described.Size {
			return nil
		}
	}
}

// retry repeats a call that does no harm when it arrives twice, for as long as the failure may be temporary.
func (cmd *deployCmd) retry(ctx context.Context, call func() error) error {
	temporary := []api.Code{api.CodeUnreachable, api.CodeTimeout, api.CodeNoQuorum, api.CodeNotReady}
	err := call()
	ctx, cancel := cmd.env.withTimeout(ctx, deployRetryTimeout)
	defer cancel()

	progress := cmd.env.newProgress()
	for err != nil && slices.Contains(temporary, api.AsError(err).Code) {
		progress.show("waiting: " + err.Error())
		if !cmd.env.waitForNextPoll(ctx) {
			break
		}
		err = call()
	}
	return err
}

// follow shows the steps of a deployment until it has ended, and reports its result.
func (cmd *deployCmd) follow(ctx context.Context, reply api.Reply) error {
	e, d := cmd.env, *reply.Deployment
	if !e.JSON {
		e.progressf("%s", sanitize(reply.Message))
	}

	d, took, err := cmd.awaitResult(ctx, d)
	if err != nil {
		return err
	}

	task := "deployment of " + strings.Join(d.FileNames(), ", ")
	if d.Reverts {
		task = "rollback of " + strings.Join(d.FileNames(), ", ")
	}
	switch d.Result {
	case cluster.DeploymentSucceeded:
		reply.Message, reply.Deployment = fmt.Sprintf("the %s completed on all members after %s", task, timefmt.Duration(took)), &d
		if !e.JSON {
			reply.Warnings = nil // The plan has shown them.
		}
		if st, err := e.fetchStatus(ctx); err == nil {
			reply.Warnings = slices.Concat(reply.Warnings, warnSessionsLost(st, d.Group), warnAccessNotVerified(st, d.Group))
		}
		return e.handleReply(ctx, reply, false, nil)
	case cluster.DeploymentRolledBack:
		return rolledBackf(d.Group, "correct the problem, and deploy again. "+databaseNote,
			"the %s has failed, and all members have their previous files again: %s", task, d.Failure)
	}
	return failedf("check `hactl status`. Then deploy a corrected version, or run `hactl deploy --rollback`. "+databaseNote,
		"the %s has failed and was not undone, so the members may have different files: %s", task, d.Failure)
}

// awaitResult shows the steps of a deployment, and returns its record when it has ended.
func (cmd *deployCmd) awaitResult(ctx context.Context, d cluster.Deployment) (cluster.Deployment, time.Duration, error) {
	e := cmd.env
	e.ExtraWait = deployWaitTimeout
	var shownIncident uint64
	_, took, err := e.waitForGoal(ctx, func(st api.Status) (string, bool, error) {
		if in, found := st.FindIncident(catalog.StartTakesLong); found && in.Subject.Group == d.Group && in.ID != shownIncident {
			shownIncident, in = in.ID, in.Localized(e.formatTime)
			e.warnf("%s %s", in.Cause, in.Remedy)
		}
		if run := st.Rolling; run != nil && run.Deployment != nil && run.Deployment.Number == d.Number {
			return describeDeploymentStep(st), false, nil
		}

		// The list is the agent's own copy, which may lag behind the status from the leader.
		all, _ := callAgent(ctx, e, defaultTimeout, (*api.Client).Deployments)
		if i := slices.IndexFunc(all, func(other cluster.Deployment) bool { return other.Number == d.Number }); i >= 0 {
			d = all[i]
		}
		return "waiting for the result", d.Result != "", nil
	})
	return d, took, err
}

// describeDeploymentStep describes what the running deployment does now.
func describeDeploymentStep(st api.Status) string {
	step := explain.CurrentOperation(st).Progress()
	if st.Rolling.Deployment.IsRollingBack() {
		return "rolling back: " + step
	}
	return step
}

// listDeployments implements `hactl deploy --list`.
func (e *env) listDeployments(ctx context.Context) error {
	all, err := callAgent(ctx, e, defaultTimeout, (*api.Client).Deployments)
	switch {
	case err != nil:
		return err
	case e.JSON:
		return e.printJSON(all)
	case len(all) == 0:
		e.printf("Nothing has been deployed with hactl deploy.\n")
	}

	for _, d := range all {
		if d.Sync != nil {
			e.printSync(d)
			continue
		}

		kind := "Deployment"
		if d.Reverts {
			kind = "Rollback"
		}
		e.printf("%s\n", sanitize(fmt.Sprintf("%s %d of %s/%s, %s, by %s: %s", kind, d.Number, d.Group, d.Resource, e.formatTime(d.Since),
			cmp.Or(d.By, "an unknown user"), cmp.Or(d.Result, "in progress"))))
		for _, f := range d.Files {
			checksum := cmp.Or(f.SHA256, "(checksum hidden)")
			if d.Reverts { // A rollback has the checksums of the deployment that it undoes.
				checksum = "(previous version)"
			}
			e.printf("  %s  %s\n", sanitize(checksum), sanitize(f.Name))
		}
	}
	return nil
}

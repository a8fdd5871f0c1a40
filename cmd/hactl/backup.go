package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/backup"
)

func backupCommand(e *env) *cli.Command {
	return &cli.Command{Name: "backup", Usage: "Save the configuration, the users and which groups are offline to a file",
		ArgsUsage: "FILE",
		Description: "Causes no downtime and requires the admin role. An earlier backup in FILE is replaced only " +
			"when the new backup is complete. To restore the backup, use `hactl restore`.\n\n" +
			"Keep the file secret, because it contains the secrets of cluster.toml and password hashes. It does " +
			"not contain keys, had.toml, the secret files that cluster.toml refers to, or your application.",
		UsageText: text.Local.Choose("hactl backup /root/idm.backup", `hactl backup $HOME\idm.backup`),
		Action:    withArg("file", func(c *cli.Context, file string) error { return e.writeBackup(c.Context, file) })}
}

// backupResult is the JSON output of `hactl backup`.
type backupResult struct {
	File          string    `json:"file"`
	Cluster       string    `json:"cluster"`
	Created       time.Time `json:"created"`
	ConfigVersion uint64    `json:"config_version"`
	Stale         bool      `json:"stale,omitempty"`
	SecretFiles   []string  `json:"secret_files,omitempty"` // These files are not in the backup.
}

func (e *env) writeBackup(ctx context.Context, file string) error {
	response, err := callAgent(ctx, e, defaultTimeout, (*api.Client).Backup)
	if err != nil {
		return err
	}
	b := response.Backup
	if err := b.Validate(); err != nil {
		return refusef("check that hactl and had have the same version: run `hactl version`",
			"the agent returned an invalid backup: %w", err)
	}
	if err := checkReplaceable(file, response); err != nil {
		return err
	}
	data, err := backup.Encode(b)
	if err != nil {
		return fmt.Errorf("encoding the backup: %w", err)
	}
	if err := fsutil.WritePrivateFile(file, data); err != nil {
		return err
	}
	// A configuration that only a newer version can parse is still worth saving.
	parsed, _ := config.ParseCluster("cluster.toml", []byte(b.Config), config.Environment{AlreadyApplied: true})
	result := backupResult{File: file, Cluster: b.Cluster, Created: b.Created, ConfigVersion: b.ConfigVersion,
		Stale: response.Stale, SecretFiles: parsed.SecretFiles()}
	if b.Witness.CredentialsFile != "" {
		result.SecretFiles = append(result.SecretFiles, b.Witness.CredentialsFile)
	}
	if e.JSON {
		return e.printJSON(result)
	}
	if result.Stale {
		e.printWarnings(api.Reply{Warnings: []string{"the cluster has no leader, so the backup was made from the copy " +
			"on one node, which may lack the latest changes"}})
	}
	e.printf("%s\n", wrap(fmt.Sprintf("Saved cluster %s to %s: %s.", b.Cluster, file, describeBackup(b)), 0, 0))
	e.printf("The file contains secrets. Copy it to a safe place outside the cluster.\n")
	if len(result.SecretFiles) > 0 {
		e.printf("%s\n", wrap("These secret files are not in the backup, so save them separately: "+
			strings.Join(result.SecretFiles, ", "), 0, 0))
	}
	return nil
}

// describeBackup summarizes the content of a backup.
func describeBackup(b backup.Backup) string {
	text := fmt.Sprintf("configuration version %d, %s", b.ConfigVersion, pluralize(len(b.Users), "user"))
	for _, item := range b.Offline {
		text += fmt.Sprintf(", %s offline", item)
	}
	return text
}

// checkReplaceable refuses to replace anything but an earlier backup of the same cluster, so that a mistyped name
// destroys neither another file nor a device.
func checkReplaceable(file string, next api.BackupResponse) error {
	const hint = "choose another file name"
	info, err := os.Lstat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return refusef(hint, "%s exists and is not a regular file", file)
	case info.Size() == 0:
		return nil
	}
	previous, err := readBackup(file)
	switch {
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrTooNew) && !next.Stale:
		return nil
	case err != nil:
		return refusef(hint, "the existing file was not replaced: %w", err)
	case previous.Cluster != next.Backup.Cluster:
		return refusef(hint, "the existing file was not replaced: %s is a backup of cluster %s", file, previous.Cluster)
	case next.Stale && mayBeNewer(previous, next.Backup):
		return refusef(hint+", or repeat the command when the cluster has quorum", "the existing file was not replaced: "+
			"the cluster has no leader, and %s may be newer than the copy of the cluster state on this node", file)
	}
	return nil
}

// mayBeNewer reports whether a may contain changes that b lacks. The creation time proves nothing, because a new backup
// can be made from an old state. Changes to users and offline groups do not increase the configuration version.
func mayBeNewer(a, b backup.Backup) bool {
	if a.ClusterID == b.ClusterID && a.ConfigVersion < b.ConfigVersion {
		return false
	}
	a.Created, a.HadVersion = b.Created, b.HadVersion
	encodedA, errA := backup.Encode(a)
	encodedB, errB := backup.Encode(b)
	return errA != nil || errB != nil || !bytes.Equal(encodedA, encodedB)
}

// readBackup reads and validates a backup file.
func readBackup(file string) (backup.Backup, error) {
	f, err := fsutil.OpenFile(file, os.O_RDONLY, 0)
	if err != nil {
		return backup.Backup{}, fmt.Errorf("reading the backup: %w", err)
	}
	defer f.Close()
	b, err := backup.Decode(f)
	var hint string
	switch {
	case err == nil:
		return b, nil
	case errors.Is(err, backup.ErrNotBackup):
		hint = "check the file name. To apply a cluster.toml, run `hactl config apply FILE`"
	case errors.Is(err, backup.ErrTooNew):
		hint = "install the version of had that made the backup, or a later version"
	case errors.Is(err, backup.ErrDamaged):
		hint = "use another copy or an earlier backup. To restore a backup with changes, do not edit it, but use " +
			"--show-config and --cluster-toml"
	default:
		return b, fmt.Errorf("reading the backup: %w", err)
	}
	return b, &localError{err: fmt.Errorf("%s is %w", file, err), hint: hint, code: api.CodeInvalid}
}

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"time"

	"hacluster/internal/app/confgen"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
)

// sessionKeyVariable passes the key to the other members. Unlike an option, it is hidden from other users of a machine.
const sessionKeyVariable = "HACTL_SESSION_KEY"

// sessionKeyPattern matches an AES key of 128, 192 or 256 bits.
var sessionKeyPattern = regexp.MustCompile(`^([0-9a-fA-F]{16}){2,4}$`)

// writeReplication implements `hactl config render replication --write`. cluster is this member's <Cluster> element.
func (cmd *renderCmd) writeReplication(ctx context.Context, cluster string) error {
	const dirHint = "name the directory that contains server.xml, and use an account that may edit its files"
	givenKey := os.Getenv(sessionKeyVariable)

	// Tomcat's user may own the directory, so no link may lead out of it.
	dir, err := os.OpenRoot(cmd.WriteDir)
	if err != nil {
		return refusef(dirHint, "%w", err)
	}
	defer dir.Close()
	properties := &tomcatFile{name: "catalina.properties", change: "Set session.key in"}
	server := &tomcatFile{name: "server.xml", change: "Wrote the <Cluster> element for " + cmd.Node + " to"}
	contextXML := &tomcatFile{name: "context.xml", change: "Removed the <Manager> element, which overrides replication, from"}
	files := []*tomcatFile{properties, server, contextXML}
	for _, f := range files {
		if err := f.open(dir); err != nil {
			return refusef(dirHint, "cannot edit %s in %s: %w. Nothing was changed", f.name, cmd.WriteDir, err)
		}
		defer f.file.Close()
	}

	// Prepare all edits first, so that a refusal changes nothing.
	key := cmp.Or(givenKey, confgen.SessionKey(properties.before))
	if key == "" {
		if key, err = cmd.createSessionKey(ctx); err != nil {
			return err
		}
	}
	if !sessionKeyPattern.MatchString(key) {
		return refusef("correct "+sessionKeyVariable+", or session.key in catalina.properties",
			"the key must have 32, 48 or 64 hexadecimal digits. Nothing was changed")
	}
	properties.after = confgen.SetSessionKey(properties.before, key)
	if server.after, err = confgen.SetCluster(server.before, cluster); err != nil {
		return refusef("run the command without --write, and copy its output into <Engine>",
			"cannot edit server.xml: %w. Nothing was changed", err)
	}
	if contextXML.after, err = confgen.RemoveManager(contextXML.before); err != nil {
		return refusef("correct the file, and run the command again", "cannot edit context.xml: %w. Nothing was changed", err)
	}

	backupSuffix := time.Now().Format(".bak-20060102-150405")
	for _, f := range files {
		if bytes.Equal(f.before, f.after) {
			cmd.env.printf("%s needs no change.\n", f.name)
			continue
		}
		if err := f.save(dir, f.name+backupSuffix); err != nil {
			return fmt.Errorf("writing %s in %s: %w", f.name, cmd.WriteDir, err)
		}
		cmd.env.printf("%s %s. Backup: %s\n", f.change, f.name, f.name+backupSuffix)
	}
	cmd.env.printf("Tomcat uses these settings after its next start.\n")
	cmd.env.printf("It replicates only applications that have <distributable/> in web.xml. Check the result with `hactl validate`.\n")

	if info, err := properties.file.Stat(); err == nil && info.Mode()&0o004 != 0 && runtime.GOOS != "windows" {
		cmd.env.warnf("catalina.properties contains the key and is world-readable. Let only %s and Tomcat read it", text.AdminAccount)
	}
	if givenKey == "" {
		cmd.env.printf("\nAll members need the same secret key. On the other members, run this command with the variable:\n  %s\n",
			fmt.Sprintf(text.Local.Choose("%s=%s", "$env:%s = '%s'"), sessionKeyVariable, key))
	}
	return nil
}

// createSessionKey returns a new key, unless another member has one. With --file, there may be no cluster to query yet.
func (cmd *renderCmd) createSessionKey(ctx context.Context) (string, error) {
	if cmd.File == "" {
		report, err := cmd.env.compareFiles(ctx)
		if err != nil {
			return "", err
		}
		if holder := findSessionKey(report.Differences, cmd.Node); holder != "" {
			return "", refusef("set the variable "+sessionKeyVariable+" to session.key from catalina.properties on "+holder+", and run the command again",
				"%s already has a key, and Tomcats with different keys cannot replicate. Nothing was changed", holder)
		}
	}
	random := make([]byte, 16)
	rand.Read(random)
	return hex.EncodeToString(random), nil
}

// findSessionKey returns a member other than self that has a key according to a comparison, or "".
func findSessionKey(all []drift.Difference, self string) string {
	for _, d := range all {
		isKey := d.Key == "session.key" && filepath.Base(d.File) == "catalina.properties"
		for member, value := range map[string]string{d.Node: d.NodeValue, d.Owner: d.OwnerValue} { // order-free: only one member has a value
			if member != self && value != "" && (isKey || d.LacksReplicationOn != "") {
				return member
			}
		}
	}
	return ""
}

// tomcatFile is a configuration file that is edited in place, which keeps its owner, permissions and SELinux label.
type tomcatFile struct {
	name          string
	change        string // Describes the edit. The name follows it.
	file          *os.File
	before, after []byte
}

// open opens and reads the file. After a success, the caller must close f.file.
func (f *tomcatFile) open(dir *os.Root) (err error) {
	const maxBytes = 1 << 20
	//safeguard:replication-edit-link
	if f.file, err = dir.OpenFile(f.name, os.O_RDWR, 0); err != nil {
		return err
	}
	if info, err := f.file.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > maxBytes {
		f.file.Close()
		return errors.New("it is not a regular file of at most 1 MiB")
	}
	if f.before, err = io.ReadAll(io.LimitReader(f.file, maxBytes)); err != nil {
		f.file.Close()
	}
	return err
}

// save writes a backup and then the new content. After a failure, as on a full disk, it restores the previous content.
func (f *tomcatFile) save(dir *os.Root, backupName string) error {
	backup, err := dir.OpenFile(backupName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(overwrite(backup, f.before), backup.Close()); err != nil {
		return err
	}
	if err := overwrite(f.file, f.after); err != nil {
		return errors.Join(err, overwrite(f.file, f.before))
	}
	return nil
}

func overwrite(file *os.File, content []byte) error {
	if _, err := file.WriteAt(content, 0); err != nil {
		return err
	}
	return errors.Join(file.Truncate(int64(len(content))), file.Sync())
}

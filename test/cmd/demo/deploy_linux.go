package main

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing/fstest"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// writeShop writes a WAR file whose only page shows a text.
func writeShop(path, text string) error {
	var war bytes.Buffer
	archive := zip.NewWriter(&war)
	if err := errors.Join(archive.AddFS(fstest.MapFS{"index.html": {Data: []byte(text)}}), archive.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, war.Bytes(), 0o644)
}

// installShop gives the Tomcats the first version of the application that the deployment replaces.
func (d *demo) installShop(l *lab.Lab) error {
	if d.service != "tomcat" {
		return nil
	}
	for _, member := range e2e.Nodes[:2] {
		tomcat, err := lab.PrepareTomcat(l.Node(member))
		if err != nil {
			return err
		}
		if err := writeShop(filepath.Join(tomcat.Base, "webapps", "shop.war"), "The shop opens soon.\n"); err != nil {
			return err
		}
	}
	return nil
}

// deploy installs a new version of the shop with `hactl deploy`, and prints the output of that command.
func (d *demo) deploy(ctx context.Context, c *e2e.Cluster, owner string) error {
	path := filepath.Join(c.Lab.Dir(), "shop.war")
	if err := writeShop(path, "The shop is open.\n"); err != nil {
		return err
	}

	d.printLine("$ hactl deploy shop.war --yes")
	node := c.Lab.Node(owner)
	cmd := node.Command(ctx, filepath.Join(c.Bin, "hactl"), "--socket", node.Path("run", "had.sock"), "deploy", path, "--yes")
	cmd.Stdout, cmd.Stderr = d.out, d.out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("running hactl deploy: %w", err)
	}
	return nil
}

package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
)

// SnapshotDisk copies the disk of a systemd node, replacing its previous snapshot. The processes of the node are frozen
// meanwhile, so the copy is what a power cut would leave.
func (n *Node) SnapshotDisk() error {
	if err := n.FreezeAll(); err != nil {
		return err
	}
	return errors.Join(replaceTree(n.Path("os", "snapshot"), n.Path("os", "upper")), n.ThawAll())
}

// RevertDisk cuts the power and restores the copy of SnapshotDisk. The node stays off. Files keep their modification
// times, but unlike with a hypervisor, they get new inode numbers and change times.
func (n *Node) RevertDisk() error {
	if err := n.PowerCut(); err != nil {
		return err
	}
	return replaceTree(n.Path("os", "upper"), n.Path("os", "snapshot"))
}

// replaceTree uses cp because an overlay records removed files in device nodes and extended attributes.
func replaceTree(destination, source string) error {
	if err := os.RemoveAll(destination); err != nil {
		return err
	}
	if out, err := exec.Command("cp", "--archive", source, destination).CombinedOutput(); err != nil {
		return fmt.Errorf("copying %s: %w: %s", source, err, out)
	}
	return nil
}

package proc

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
)

// ListTree returns the program names, such as "java.exe", of a process and its descendants by PID. The result is empty if
// root is 0 or has exited. ListTree opens no process, because even an administrator may lack the right to do so.
func ListTree(root int) (map[int]string, error) {
	if root == 0 {
		return nil, nil
	}
	all, err := listProcesses()
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}

	tree := map[int]string{}
	var add func(*windows.SYSTEM_PROCESS_INFORMATION)
	add = func(parent *windows.SYSTEM_PROCESS_INFORMATION) {
		tree[int(parent.UniqueProcessID)] = parent.ImageName.String()
		for _, p := range all {
			// An older process had another parent, whose PID was reused.
			isChild := p.InheritedFromUniqueProcessID == parent.UniqueProcessID && p.CreateTime >= parent.CreateTime
			if _, isKnown := tree[int(p.UniqueProcessID)]; isChild && !isKnown {
				add(p)
			}
		}
	}
	for _, p := range all {
		if int(p.UniqueProcessID) == root {
			add(p)
		}
	}
	return tree, nil
}

func listProcesses() (all []*windows.SYSTEM_PROCESS_INFORMATION, err error) {
	const maxBytes = 64 << 20
	var list []byte
	for size := uint32(512 << 10); size <= maxBytes; size *= 2 {
		list = make([]byte, size)
		err = windows.NtQuerySystemInformation(windows.SystemProcessInformation, unsafe.Pointer(&list[0]), size, nil)
		if !errors.Is(err, windows.STATUS_INFO_LENGTH_MISMATCH) {
			break
		}
	}
	if err != nil {
		return nil, err
	}

	for {
		p := (*windows.SYSTEM_PROCESS_INFORMATION)(unsafe.Pointer(&list[0]))
		all = append(all, p)
		if p.NextEntryOffset == 0 {
			return all, nil
		}
		list = list[p.NextEntryOffset:]
	}
}

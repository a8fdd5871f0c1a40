// Package wine runs Windows programs on Linux for tests. It installs wine in the lab's cache and starts
// machines, each with its own disk, processes and service control manager.
//
// Wine does not always behave like Windows. docs/operate/windows.md lists what these tests cannot verify.
//
// Everything except WriteOverlay requires Linux and root.
package wine

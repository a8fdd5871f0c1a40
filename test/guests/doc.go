// Package guests tests the Debian package on the kernels of real distributions. One member of the cluster is a QEMU
// guest, which has what network namespaces cannot provide: an old kernel, cgroup v1, SELinux, NFS and a real reboot.
// TestARM64 runs a whole cluster inside one arm64 guest instead.
//
// The guest is emulated and needs a whole processor core. Run the tests with `./scripts/test release guests`.
package guests

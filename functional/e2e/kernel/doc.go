// Package kernel tests the cluster on Debian's own kernel, in a virtual machine.
//
// Lab machines share the kernel of their host. So they can't show what that kernel lacks or has
// built in: cgroup v2 with all controllers, WireGuard, modules that load on demand. guest.sh makes
// a Debian system, boots it under qemu's software emulation without a network device, and runs
// this package's tests there. Two of them install the package on the guest itself, and check it
// after a power cut; AppArmor is tested there, too. The others boot a lab of two machines inside the guest.
//
// The tests load and block kernel modules, so they run nowhere else:
//
//	make test-all TESTS=TestKernelOf
//
// TestKernelOfARM64 installs the arm64 package in a smaller guest, which arm64.sh makes.
package kernel

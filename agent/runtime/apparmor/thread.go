package apparmor

import (
	"errors"
	"fmt"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// labelFile works for every user, and without securityfs.
const labelFile = "/proc/thread-self/attr/apparmor/current"

// read returns nothing for a file that this kernel lacks, or that only root may read.
func read(path string) string {
	text, _ := kvfile.ReadFile(path)
	return strings.TrimSpace(string(text))
}

// IsUnconfined reports whether AppArmor is active, and does not confine this process. The children
// of a confined process inherit its profile.
func IsUnconfined() bool {
	label := read(labelFile)
	return label == Unconfined || strings.HasSuffix(label, " (unconfined)")
}

// IsMissing reports whether the kernel lacks a profile.
func IsMissing(profile string) bool { return errors.Is(try(profile), unix.ENOENT) }

// try asks whether this thread could enter a profile.
func try(profile string) error { return request("permprofile", profile) }

// StartFor calls clone, whose new process will ask for a profile; empty means none.
//
// With the sysctl below, a process without a profile can take one only while it has the machine's
// capabilities, and a container has given those up before its execve. It would keep the label
// "unconfined" beside its profile, and the machine's profiles would attach to that. So it begins
// in the profile starter, as runc does in its own on Ubuntu.
func StartFor(profile string, clone func() error) error {
	const restriction = "/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined"
	if profile == "" || read(restriction) != "1" || read(labelFile) != Unconfined {
		return clone()
	}
	if Load(starter) != nil { // the profile still applies, and the kernel logs the second label
		return clone()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := request("changeprofile", starter); err != nil {
		return err
	}
	err := clone()
	// A user's profile may accept signals only from "unconfined".
	return errors.Join(err, request("changeprofile", Unconfined))
}

func request(verb, profile string) error {
	runtime.LockOSThread() // a thread may write only its own label
	defer runtime.UnlockOSThread()
	fd, err := unix.Open(labelFile, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(fd)
		_, err = unix.Write(fd, []byte(verb+" "+profile))
	}
	if err != nil {
		return fmt.Errorf("select the AppArmor profile %s: %w", profile, err)
	}
	return nil
}

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// outputProgram reads what a machine's containers print.
const outputProgram = "nsrun-output"

// readerLock is held while a container sets the reader up.
const readerLock = outputpipe.Socket + ".lock"

// dialReader connects to this machine's reader. The first container after a boot
// sets it up, unless a package has brought its units.
func dialReader() (int, error) {
	dial := func() (int, error) { return outputpipe.Dial(outputpipe.Socket) }
	return dialOrSetUp(readerLock, dial, setUpReader)
}

// dialOrSetUp calls setUp if there is no reader. After a boot many containers start at once; they
// wait for the first, instead of running a program each.
func dialOrSetUp(lock string, dial func() (int, error), setUp func() error) (int, error) {
	conn, err := dial()
	if !errors.Is(err, outputpipe.ErrNoReader) {
		return conn, err
	}
	// The set-up is safe without this lock, so its file can go while others still wait for it.
	// Those then go on together: after a failure, each would otherwise wait for all attempts before it.
	if unlock, err := kvfile.Lock(lock, unix.O_RDONLY|unix.O_CREAT, unix.LOCK_EX|unix.LOCK_NB); err == nil {
		defer unlock()
		defer os.Remove(lock)
	} else if unlock, err := kvfile.Lock(lock, unix.O_RDONLY, unix.LOCK_SH); err == nil {
		unlock()
	}
	conn, err = dial()
	if !errors.Is(err, outputpipe.ErrNoReader) {
		return conn, err
	}
	if err := setUp(); err != nil {
		return -1, err
	}
	if conn, err = dial(); err != nil {
		return -1, fmt.Errorf("%s is set up, but accepts no output: %w", outputProgram, err)
	}
	return conn, nil
}

func setUpReader() error {
	if _, err := os.Stat(service.UnitDir); err != nil {
		return outputpipe.ErrNoReader // nobody runs units here
	}
	program, err := sibling(outputProgram)
	if err != nil {
		return err
	}
	if said, err := exec.Command(program, "setup").CombinedOutput(); err != nil {
		return errors.New(strings.TrimPrefix(strings.TrimSpace(string(said)), outputProgram+": "))
	}
	return nil
}

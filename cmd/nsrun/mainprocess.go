package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
)

func noContainerError(unit string) error {
	return errors.New(unit + " has no running container of nsrun, so nothing was run; if it is starting, try again")
}

// mainProcess asks systemd for a unit's main process. It refuses a unit that is meant to run a
// container: before and after that, the main process is the runtime, which is root on the machine.
func mainProcess(unit string) (int, error) {
	out, err := exec.Command("systemctl", "show", "--property=MainPID,ExecStart", "--", unit).Output()
	if err != nil {
		return 0, fmt.Errorf("ask systemd for the main process of %s: %w", unit, err)
	}
	_, rest, _ := strings.Cut("\n"+string(out), "\nMainPID=")
	number, _, _ := strings.Cut(rest, "\n")
	pid, err := strconv.Atoi(number)
	if err != nil || pid == 0 {
		return 0, errors.New(unit + " has no running process")
	}
	if runsContainer(string(out)) || slices.ContainsFunc(familyCommands(number), runsContainer) {
		return 0, noContainerError(unit)
	}
	return pid, nil
}

// familyCommands returns those of a process and of its children. They show what a script starts.
func familyCommands(pid string) (lines []string) {
	// A process that has ended starts no container, so errors don't matter.
	children, _ := os.ReadFile("/proc/" + pid + "/task/" + pid + "/children")
	for _, process := range append(strings.Fields(string(children)), pid) {
		line, _ := os.ReadFile("/proc/" + process + "/cmdline")
		lines = append(lines, string(line))
	}
	return lines
}

// runsContainer says whether a command line runs a container, be it through a shell or another wrapper.
func runsContainer(line string) bool {
	afterRuntime, afterFlag := false, false
	for word := range strings.FieldsFuncSeq(line, func(r rune) bool { return strings.ContainsRune(" \t\n\x00\"';&|(=", r) }) {
		isFlag := strings.HasPrefix(word, "-")
		switch {
		case slices.Contains([]string{"nsrun", "docker", "podman"}, path.Base(word)):
			afterRuntime = true
		case afterRuntime && (word == "run" || word == "start"):
			return true
		case !isFlag && !afterFlag && word != "container":
			afterRuntime = false
		}
		afterFlag = isFlag
	}
	return false
}

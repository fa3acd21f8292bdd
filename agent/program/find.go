package program

import (
	"os"
	"os/exec"
	"path/filepath"
)

// Find returns the path of one of our programs, which is beside this one or in PATH.
func Find(name string) (string, error) {
	if own, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(own), name)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(name)
}

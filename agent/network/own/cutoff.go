package own

import "os"

// CutOffVariable is the environment variable that gives the holder of a floating address its
// [CutOffFile].
const CutOffVariable = "CLUSTERD_CUT_OFF_FILE"

// CutOffFile is the path of a file that exists while the registry does not answer this machine.
type CutOffFile string

// Set creates or removes the file.
func (f CutOffFile) Set(isCutOff bool) error {
	if isCutOff {
		return os.WriteFile(string(f), nil, 0o644)
	}
	return os.RemoveAll(string(f))
}

// Exists reports whether the machine is cut off.
func (f CutOffFile) Exists() bool {
	_, err := os.Stat(string(f))
	return err == nil
}

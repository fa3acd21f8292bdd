package failurelogs

import (
	"debug/buildinfo"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
)

// hasRaceDetector says whether the daemon in bin was built with -race.
func hasRaceDetector(bin string) bool {
	info, err := buildinfo.ReadFile(filepath.Join(bin, "clusterd"))
	return err == nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// firstRace returns the race detector's first report in a journal.
func firstRace(journal string) (report string, found bool) {
	_, report, found = strings.Cut(journal, "WARNING: DATA RACE")
	report, _, _ = strings.Cut(report, "==================")
	return report, found
}

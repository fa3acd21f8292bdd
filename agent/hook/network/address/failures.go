package address

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry/network/provider"
)

// failurePrefix and an address name a file with a savedFailure.
const failurePrefix = "unassigned-"

// savedFailure outlasts a restart of clusterd, which would otherwise report a machine as fit for an
// address until the command has failed for failingMax again.
type savedFailure struct {
	Result provider.Result `json:"result"`
	At     time.Time       `json:"at"`
}

// saveFailure removes the file if r is no failure.
func (a *assigner) saveFailure(ip netip.Addr, r provider.Result) {
	file := filepath.Join(a.runDir, failurePrefix+ip.String())
	var err error
	if r.Failure == "" {
		err = os.RemoveAll(file)
	} else {
		text, _ := json.Marshal(savedFailure{r, time.Now()}) // it has no type that fails
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		a.log.Warn("result of an address command not saved for a restart of clusterd", "address", ip, "error", err)
	}
}

// recallFailures leaves out old failures.
func (a *assigner) recallFailures() {
	files, _ := filepath.Glob(filepath.Join(a.runDir, failurePrefix+"*")) // the pattern is valid
	for _, file := range files {
		var saved savedFailure
		text, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(text, &saved)
		}
		if err != nil {
			a.log.Warn("earlier failure of an address command not read", "file", file, "error", err)
		} else if time.Since(saved.At) < avoidFor {
			a.results.set(saved.Result.Address, saved.Result)
			a.recalled = append(a.recalled, saved.Result.Address)
		}
	}
}

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// softBoot is what RunDir has of the starts of user space. systemctl soft-reboot stops all
// units, but the kernel with its boot id stays, and so does /run.
type softBoot struct {
	Userspace string `json:"userspace"` // names the start that the other files of RunDir belong to
	Reboots   int    `json:"reboots"`   // soft ones that were noticed since the kernel was booted
}

// Incarnation returns the Config.Incarnation of a machine whose kernel has this boot id, and
// whose user space has this name for its present start; empty: that is not known. After a soft
// reboot it first takes from runDir what a boot would have taken, with the files there
// that hooks keep for one boot only. No agent may run meanwhile.
//
// The first name that it sees is no reboot: an upgrade from software that kept none isn't one.
func Incarnation(runDir, unitDir, bootID, userspace string, hookFiles ...string) (string, error) {
	path := filepath.Join(runDir, "boot")
	var b softBoot
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read %s: %w; remove that file", path, err)
	}
	if userspace != "" && userspace != b.Userspace {
		if b.Userspace != "" {
			if err := forgetBoot(runDir, unitDir, hookFiles); err != nil {
				return "", fmt.Errorf("reset the state after a soft reboot: %w", err)
			}
			b.Reboots++
		}
		b.Userspace = userspace
		text, err := json.Marshal(b)
		if err = errors.Join(err, os.MkdirAll(runDir, 0o755), atomicfile.Write(path, text, 0o644)); err != nil {
			return "", fmt.Errorf("note this boot: %w", err)
		}
	}
	if b.Reboots == 0 {
		return bootID, nil
	}
	return fmt.Sprintf("%s-soft%d", bootID, b.Reboots), nil
}

// forgetBoot removes what holds for one boot only. It can be repeated after a crash.
func forgetBoot(runDir, unitDir string, hookFiles []string) error {
	l, err := openLedger(ledgerDir(runDir))
	if err != nil {
		return err
	}
	err = errors.Join(l.rebooted(), fence.Clear(FenceDir(runDir), unitDir))
	err = errors.Join(err, os.RemoveAll(leasePath(runDir)), os.RemoveAll(timersDir(runDir)))
	for _, name := range append([]string{"cluster", timingsDir}, hookFiles...) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(runDir, name)))
	}
	return errors.Join(err, l.file.Close())
}

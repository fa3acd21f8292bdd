package secrets

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Source asks a control machine for the secrets of a unit that is assigned to this machine.
type Source func(ctx context.Context, u unit.Name) (map[string]Secret, error)

// Secret is a secret's value in one of its revisions.
type Secret struct {
	Revision uint64
	Text     []byte
}

// Hook keeps the secrets of this machine's units. Make it with New.
type Hook struct {
	hook.Nop
	env    hook.Env
	source Source
	nsrun  string
}

var _ hook.Repairer = (*Hook)(nil)

// New returns the hook. nsrun is the path of the program that gives running units the new
// values of changed secrets; empty: they are restarted for it.
func New(env hook.Env, source Source, nsrun string) *Hook {
	return &Hook{env: env, source: source, nsrun: nsrun}
}

// Dir has a directory for each unit, with a file for each of its secrets.
func Dir(runDir string) string { return filepath.Join(runDir, "secrets") }

func (h *Hook) dir(u unit.Name) string { return filepath.Join(Dir(h.env.RunDir), string(u)) }

// revisionsFile says which revisions are there; no secret has such a name.
const revisionsFile = ".revisions"

// Needs asks for the secrets before anything stops: a unit keeps running if they can't be fetched.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if u.Secrets != "" {
		n.Steps = []hook.Step{{Name: "get-secrets " + string(u.Name), When: hook.AnyChange, Reason: "it names them"}}
	}
	if u.File != nil {
		n.Reloads = h.reloads(u)
		n.DropIn = h.credentials(u, n.Reloads)
	}
	return n
}

// Repairs gets again the secrets that the unit's next start needs, if they are missing.
func (h *Hook) Repairs(u hook.Unit) []hook.Step {
	if u.Secrets == "" || h.has(u) {
		return nil
	}
	return []hook.Step{{Name: "get-secrets " + string(u.Name), When: hook.Idle, Reason: "they are missing"}}
}

// Notify refuses a start that lacks a secret, and removes secrets that are no longer needed.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Planned:
		return checkSet(u)
	case hook.Done:
		if err := prune(h.dir(u.Name), u.Secrets); err != nil {
			h.env.Log.Warn("unused secrets of a unit not removed", "unit", u.Name, "error", err)
		}
	case hook.Gone:
		if err := os.RemoveAll(h.dir(u.Name)); err != nil {
			return fmt.Errorf("remove its secrets: %w", err)
		}
	}
	return nil
}

// credentials are the drop-in's lines that say where systemd finds the unit's secrets. Those
// that the cluster doesn't have are the machine's own.
func (h *Hook) credentials(u hook.Unit, reloads bool) (lines []byte) {
	if u.Secrets == "" {
		return nil
	}
	names := u.Secrets.ByName()
	secrets := slices.DeleteFunc(u.File.Secrets(u.Name), func(s unit.Secret) bool { _, ok := names[s.Name]; return !ok || s.Credential == "" })
	for _, s := range secrets {
		lines = fmt.Appendf(lines, "LoadCredential=%s:%s\n", s.Credential, filepath.Join(h.dir(u.Name), s.Name))
	}
	if !reloads || len(secrets) == 0 {
		return lines
	}
	// A reload must begin with new files: systemd reads credentials only as a unit starts, and
	// a container has copies. Unit names have characters that commands would misread, so systemd
	// fills the names in. Where the unit has mounts of its own, such a command doesn't see the
	// credentials, but process 1 does.
	lines = append(lines, "ExecReload=\n"...)
	for _, s := range secrets {
		from := filepath.Join(h.dir("%n"), s.Name)
		lines = fmt.Appendf(lines, "ExecReload=+%s refresh-secret --in 1 %s /run/credentials/%%n/%s\n", h.nsrun, from, s.Credential)
		if s.File != "" {
			lines = fmt.Appendf(lines, "ExecReload=+%s refresh-secret --in $MAINPID %s %s\n", h.nsrun, from, s.File)
		}
	}
	for _, v := range u.File.Values("Service", "ExecReload") {
		lines = fmt.Appendf(lines, "ExecReload=%s\n", v.Text)
	}
	return lines
}

// reloads says whether new values of a unit's secrets can be given to it by a reload.
func (h *Hook) reloads(u hook.Unit) bool {
	return h.nsrun != "" && u.File.ReloadsSecrets(u.Name) && h.env.IsNsrun(h.nsrun)
}

// credentialStores are where systemd looks for what LoadCredential= names without a path,
// see systemd.exec(5), and nsrun for what --secret does.
var credentialStores = []string{"/etc/credstore", "/run/credstore", "/usr/local/lib/credstore", "/usr/lib/credstore", "/run/credentials/@system"}

// checkSet returns an error for a secret that the unit can't do without and nobody has.
func checkSet(u hook.Unit) error {
	names := u.Secrets.ByName()
	for _, s := range u.File.Secrets(u.Name) {
		_, set := names[s.Name]
		inStore := func(dir string) bool { _, err := os.Stat(filepath.Join(dir, s.Name)); return err == nil }
		if !set && !s.Optional && !slices.ContainsFunc(credentialStores, inStore) {
			return fmt.Errorf("%s needs the secret %s, which is not set; set it: clusterctl secret set %s", u.Name, s.Name, s.Name)
		}
	}
	return nil
}

func (h *Hook) has(u hook.Unit) bool {
	there, err := os.ReadFile(filepath.Join(h.dir(u.Name), revisionsFile))
	return err == nil && hook.Revisions(there) == u.Secrets
}

// Do fetches and writes a unit's secrets, unless they are there.
func (h *Hook) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	if h.has(u) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	got, err := h.source(ctx, u.Name)
	if registry.Unanswered(err) || api.ExitCode(err) == api.ExitNoAnswer {
		return fmt.Errorf("%w: %w", hook.ErrDelayed, err)
	}
	if err != nil {
		return err
	}
	for name, revision := range u.Secrets.ByName() {
		if is := strconv.FormatUint(got[name].Revision, 10); is != revision {
			return fmt.Errorf("secret %s: the control machine has revision %s for the unit now, and not %s", name, is, revision)
		}
	}
	if err := writeSecrets(h.dir(u.Name), u.Secrets, got); err != nil {
		return fmt.Errorf("write secrets: %w", err)
	}
	return nil
}

// writeSecrets writes each secret whole. Those of an earlier version stay until the unit
// runs without them, see prune.
func writeSecrets(dir string, want hook.Revisions, secrets map[string]Secret) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	mark := filepath.Join(dir, revisionsFile)
	if err := os.Remove(mark); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for name := range want.ByName() {
		if err := atomicfile.Write(filepath.Join(dir, name), secrets[name].Text, 0o400); err != nil {
			return err
		}
	}
	return os.WriteFile(mark, []byte(want), 0o600)
}

// prune removes the secrets that a unit no longer names.
func prune(dir string, has hook.Revisions) error {
	if has == "" {
		return os.RemoveAll(dir)
	}
	there, err := os.ReadDir(dir)
	names := has.ByName()
	for _, e := range there {
		if _, ok := names[e.Name()]; !ok && e.Name() != revisionsFile {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

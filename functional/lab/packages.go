package lab

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// packageCache keeps unpacked packages from one lab to the next.
const packageCache = "/var/cache/clusterd-lab"

// Unpack gives a running machine the files of Debian packages, and of the dependencies that its
// system lacks. No script of a package runs, and the host gets nothing but a cache.
func (l *Lab) Unpack(ctx context.Context, machine string, packages ...string) error {
	r, err := l.readRecord(machine)
	if err != nil {
		return err
	}
	layer, err := packageLayer(r.Root, packages)
	if err != nil {
		return err
	}
	archive, err := exec.CommandContext(ctx, "tar", "-c", "-C", layer, ".").Output()
	if err != nil {
		return fmt.Errorf("read %s: %w", layer, err)
	}
	var said bytes.Buffer
	extract := []string{"tar", "-x", "-C", "/", "--keep-directory-symlink", "--skip-old-files"}
	code, err := l.shell(ctx, r, extract, bytes.NewReader(archive), &said, &said)
	if err == nil && code != 0 {
		return fmt.Errorf("unpack %s on %s: exit code %d: %s", packages[0], machine, code, &said)
	}
	return err
}

// packageLayer returns a directory with the files of Debian packages, and of the dependencies
// that the system in root lacks. Nothing is installed, and no script of a package runs.
func packageLayer(root string, packages []string) (string, error) {
	root = filepath.Join("/", root)
	installed, err := os.ReadFile(filepath.Join(root, "var/lib/dpkg/status"))
	if err != nil {
		return "", fmt.Errorf("get %s: %w: profiles need a system with apt: %v", packages[0], ErrMissing, err)
	}
	key := sha256.Sum256(fmt.Append(installed, packages))
	layer := filepath.Join(packageCache, fmt.Sprintf("%s-%x", packages[0], key[:6]))
	if exists(layer) {
		return layer, nil
	}
	if err := os.MkdirAll(packageCache, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Open(packageCache)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := flock(lock); err != nil || exists(layer) {
		return layer, err
	}
	if err := makePackageLayer(layer, root, packages); err != nil {
		return "", fmt.Errorf("get the packages %s: %w", strings.Join(packages, ", "), err)
	}
	return layer, nil
}

func makePackageLayer(layer, root string, packages []string) error {
	work := filepath.Join(packageCache, "new")
	defer os.RemoveAll(work)
	if err := errors.Join(emptyDir(work), makeDirs(work, "lists/partial", "archives/partial")); err != nil {
		return err
	}
	apt := []string{"apt-get", "-qq", "-o", "APT::Sandbox::User=root", "-o", "Debug::NoLocking=yes", "-o", "Acquire::Languages=none",
		"-o", "Dir::Cache=" + work, "-o", "Dir::State=" + work,
		"-o", "Dir::State::status=" + filepath.Join(root, "var/lib/dpkg/status"),
		"-o", "Dir::Etc::sourcelist=" + filepath.Join(root, "etc/apt/sources.list"),
		"-o", "Dir::Etc::sourceparts=" + filepath.Join(root, "etc/apt/sources.list.d")}
	if err := command(append(apt, "update")...); err != nil {
		return err
	}
	download := []string{"install", "--download-only", "--reinstall", "--no-install-recommends"}
	if err := command(slices.Concat(apt, download, packages)...); err != nil {
		return err
	}
	if err := command("bash", "-ec", unpackScript, "unpack", work); err != nil {
		return err
	}
	return os.Rename(filepath.Join(work, "files"), layer)
}

// unpackScript unpacks $1/archives into $1/files, with a merged /usr. A newer systemd can be among
// the dependencies, so it removes all that would start a unit: the lab decides that.
const unpackScript = `set -o pipefail; umask 022
mkdir "$1/files"; cd "$1/files"
for dir in bin sbin lib lib64; do mkdir -p usr/$dir; ln -s usr/$dir $dir; done
for deb in ../archives/*.deb; do dpkg-deb --fsys-tarfile "$deb" | tar -x --keep-directory-symlink; done
rm -rf bin sbin lib lib64 etc/systemd usr/lib/systemd/system/*.{wants,requires} usr/lib/systemd/*-generators usr/share/{doc,locale,man}
`

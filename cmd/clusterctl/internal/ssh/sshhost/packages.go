package sshhost

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Package is a file with the package clusterd on this computer.
type Package struct{ Path, Version, Arch, Format string }

// Packages are those to choose from.
type Packages []Package

// FindPackages returns the packages among files and in directories. Without any, it returns those
// of the client's archive, if this program is a part of one.
func FindPackages(paths []string) (Packages, error) {
	if len(paths) == 0 {
		program, err := os.Executable()
		if err == nil {
			program, err = filepath.EvalSymlinks(program)
		}
		return packagesAt(filepath.Join(filepath.Dir(program), "packages")), err
	}
	var all Packages
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("--package: %w", err)
		}
		found := packagesAt(path)
		if len(found) == 0 {
			return nil, fmt.Errorf("--package %s: no package of clusterd; name a file clusterd_VERSION_ARCH.deb or clusterd-VERSION-1.ARCH.rpm, or its directory", path)
		}
		all = append(all, found...)
	}
	return all, nil
}

func packagesAt(path string) (found Packages) {
	paths := []string{path}
	entries, _ := os.ReadDir(path) // a file has none
	for _, e := range entries {
		paths = append(paths, filepath.Join(path, e.Name()))
	}
	name := regexp.MustCompile(`^clusterd[_-](\d[\w.+~]*?)(?:_|-\d+\.)(\w+)\.(deb|rpm)$`)
	for _, path := range paths {
		if m := name.FindStringSubmatch(filepath.Base(path)); m != nil {
			found = append(found, Package{Path: path, Version: m[1], Arch: goArch(m[2]), Format: m[3]})
		}
	}
	return found
}

// For returns the newest package that fits a machine.
func (all Packages) For(f Facts) (Package, error) {
	fitting := slices.DeleteFunc(slices.Clone(all), func(p Package) bool { return p.Arch != f.Arch || p.Format != f.Format })
	switch {
	case len(fitting) > 0:
		return slices.MaxFunc(fitting, func(a, b Package) int { return CompareVersions(a.Version, b.Version) }), nil
	case f.Format == "":
		return Package{}, fmt.Errorf("%s has neither apt nor dnf; install by hand: clusterctl help systems", cmp.Or(f.System, "its system"))
	case f.Arch != "amd64" && f.Arch != "arm64":
		return Package{}, fmt.Errorf("its architecture is %s; install a system for amd64 or arm64", f.Arch)
	}
	return Package{}, fmt.Errorf("there is no .%s package for %s; run the clusterctl of the unpacked archive, or name a package with --package", f.Format, f.Arch)
}

// CompareVersions orders versions such as 0.4.0, 0.4.0~rc1 and 0.4.0+TIME.COMMIT.
func CompareVersions(a, b string) int { return slices.Compare(versionKey(a), versionKey(b)) }

// IsBefore says whether a version is from before a release, such as 0.6, and its release candidates.
func IsBefore(version, release string) bool { return CompareVersions(version, release+"~") < 0 }

// versionKey sorts as deb-version(7) says: digits count as numbers, and between them the order is
// tilde, end of text, letters, punctuation.
func versionKey(version string) (key []int) {
	const tilde, end, punctuation = -1, 0, 256
	for _, part := range regexp.MustCompile(`(\D*)(\d*)`).FindAllStringSubmatch(version, -1) {
		for _, c := range part[1] {
			switch {
			case c == '~':
				key = append(key, tilde)
			case unicode.IsLetter(c):
				key = append(key, int(c))
			default:
				key = append(key, punctuation+int(c))
			}
		}
		key = append(key, end, leadingNumber(part[2]))
	}
	return append(key, end)
}

const uploadDir = "/var/cache/clusterd-upload"

func (p Package) uploaded() string { return Quote(uploadDir + "/" + filepath.Base(p.Path)) }

// Install is [Upload], then [InstallUploaded].
func Install(ctx context.Context, r Runner, p Package) error {
	if err := Upload(ctx, r, p); err != nil {
		return err
	}
	return InstallUploaded(ctx, r, p)
}

// Upload copies a package to the machine, whole or not at all.
func Upload(ctx context.Context, r Runner, p Package) error {
	content, err := os.ReadFile(p.Path)
	if err != nil {
		return err
	}
	_, err = r.Run(ctx, fmt.Sprintf(`mkdir -p %[1]s; part=%[1]s/part.$$; trap 'rm -f "$part"' EXIT
cat >"$part"
echo "%[2]x  $part" | sha256sum -c
mv "$part" %[3]s`, uploadDir, sha256.Sum256(content), p.uploaded()), content)
	return err
}

// packageFunctions begins the scripts that install. A new server often upgrades itself in its first
// minutes, so patiently waits up to ten minutes for the package manager's lock. repair finishes
// an interrupted dpkg, without which apt refuses to work.
const packageFunctions = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
patiently() {
	for _ in $(seq 300); do
		log=$("$@" 2>&1) && return
		case $log in
		*"locked by"* | *"Could not get lock"* | *"transaction lock"*"temporarily"*) sleep 2 ;;
		*) break ;;
		esac
	done
	printf '%s\n' "$log" >&2
	return 1
}
repair() { [ -z "$(ls /var/lib/dpkg/updates)" ] || patiently dpkg --force-confold --configure -a || true; }
`

// InstallUploaded installs a package, also over a newer one, and deletes its file. It keeps
// changed configuration files, needs no network, and goes on if the connection is lost.
func InstallUploaded(ctx context.Context, r Runner, p Package) error {
	_, err := InstallNoting(ctx, r, p)
	return err
}

// InstallNoting is [InstallUploaded], and returns the messages of the package's own scripts.
func InstallNoting(ctx context.Context, r Runner, p Package) (notes []string, _ error) {
	install := "repair; patiently dpkg --force-confold --install "
	if p.Format == "rpm" {
		install = rpmFunction + "install_rpm "
	}
	log, err := r.Run(ctx, Locked(packageFunctions+"trap 'rm -rf "+uploadDir+"' EXIT\n"+install+p.uploaded()+"\nprintf %s \"$log\""), nil)
	if script, failed := errors.AsType[*ScriptError](err); failed && p.Format == "rpm" && script.Code == exitUnsigned {
		err = fmt.Errorf("%w; %s", err, SignatureAdvice(p))
	}
	return regexp.MustCompile(`(?m)^(clusterd|nsrun-network): .*`).FindAllString(log, -1), err
}

// rpmFunction installs a package. It ends with exitUnsigned if only the signature is in the way.
const (
	rpmFunction = `install_rpm() {
	set -- rpm --upgrade --replacepkgs --oldpackage "$1"
	patiently "$@" && return
	! "$@" --test >/dev/null 2>&1 && "$@" --test --nosignature >/dev/null 2>&1 && exit 90
	exit 1
}
`
	exitUnsigned = 90
)

// SignatureAdvice is for a machine whose rpm refuses unsigned packages. That is its administrator's
// policy, so no command bypasses it.
func SignatureAdvice(p Package) string {
	return "its rpm demands a signature, and our packages have none; either sign " + p.Path +
		" with your own key (rpmsign --addsign), and run rpm --import KEY there; or copy it there, run rpm --upgrade --nosignature " +
		filepath.Base(p.Path) + ", and repeat this command"
}

// lockHolderScript reads /proc/locks, whose last fields are a PID, a file's device and inode, and a range.
const lockHolderScript = `set +e
for file in /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock /var/lib/apt/lists/lock /var/lib/rpm/.rpm.lock; do
	inode=$(stat -L -c %i $file) || continue
	for pid in $(awk -v end=":$inode\$" '$6 ~ end { print $5 }' /proc/locks); do
		name=$(cat /proc/$pid/comm) && echo "$name (PID $pid)" && exit
	done
done`

// PackageLockHolder names the process that an installation would wait for; empty: none is known.
func PackageLockHolder(ctx context.Context, r Runner) string {
	holder, _ := r.Run(ctx, lockHolderScript, nil) // the installation reports a lost connection
	return holder
}

// InstallRecommended installs what a machine lacks, from its system's own repositories. A package
// that they don't have is an error, but doesn't keep the others from being installed.
func InstallRecommended(ctx context.Context, r Runner, f Facts) error {
	script := `repair; patiently apt-get -q -o Acquire::Retries=0 update || true
get() { patiently apt-get -qy --no-remove --no-install-recommends -o Dpkg::Options::=--force-confold install "$1"; }`
	if f.Format == "rpm" {
		script = `get() { patiently dnf -qy install "$1"; }`
	}
	script += `
failed=0
for name in $(cat); do
	why=$(get "$name" 2>&1) || { failed=1; echo "$name: $(printf %s "$why" | tail -n 1)" >&2; }
done
exit $failed`
	_, err := r.Run(ctx, Locked(packageFunctions+script), []byte(strings.Join(f.Lacks, " ")))
	return err
}

package probe

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"tags.cncf.io/container-device-interface/pkg/cdi"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/executable"
)

// hangAfter is how long a file system may take to answer.
const hangAfter = 2 * time.Second

// HostView is where clusterd.service binds the trees that its sandbox replaces with private ones.
const HostView = "/run/clusterd/host"

var privateTrees = []string{"/dev", "/tmp", "/var/tmp"}

// sharedTrees are mounts below /dev that the sandbox keeps, and that HostView lacks.
var sharedTrees = []string{"/dev/hugepages", "/dev/mqueue", "/dev/pts", "/dev/shm"}

// Finder looks for paths and devices on this machine. Make it with NewFinder.
type Finder struct {
	view     string // has privateTrees; empty: there is no sandbox
	specDirs []string
	log      *slog.Logger
	atPath   func(path string, data bool) registry.Finding

	mu       sync.Mutex
	underWay map[string]*search
	badSpecs string // as last logged
}

// search is a look for one subject.
type search struct {
	deadline time.Time
	done     chan struct{}
	finding  registry.Finding
}

// NewFinder returns a finder. view is [HostView] or empty, and specDirs have the CDI specs; nil: the usual ones.
func NewFinder(view string, specDirs []string, log *slog.Logger) *Finder {
	if _, err := os.Stat(filepath.Join(view, "dev/null")); err != nil {
		view = ""
	}
	if specDirs == nil {
		specDirs = cdi.DefaultSpecDirs
	}
	return &Finder{view: view, specDirs: specDirs, log: log, atPath: atPath, underWay: map[string]*search{}}
}

// Find returns what the machine has of some subjects, without those that are absent. It does not
// wait for a file system that hangs.
func (f *Finder) Find(subjects []string) map[string]registry.Finding {
	devices := sync.OnceValue(f.cdiDevices)
	searches := make([]*search, len(subjects))
	for i, subject := range subjects {
		searches[i] = f.begin(subject, func() registry.Finding {
			if filepath.IsAbs(subject) {
				return f.atPath(f.Outside(subject), unit.HoldsData(subject))
			} else if executable.IsName(subject) {
				return f.inSearchPath(subject)
			} else if slices.Contains(devices(), subject) {
				return registry.FindingPresent
			}
			return registry.FindingAbsent
		})
	}
	found := map[string]registry.Finding{}
	for i, s := range searches {
		if finding := s.await(); finding != registry.FindingAbsent {
			found[subjects[i]] = finding
		}
	}
	return found
}

// inSearchPath looks for a program where systemd would.
func (f *Finder) inSearchPath(name string) registry.Finding {
	for _, dir := range executable.SearchPath() {
		if finding := f.atPath(filepath.Join(dir, name), false); finding != registry.FindingAbsent {
			return finding
		}
	}
	return registry.FindingAbsent
}

// IsEmpty says whether a path for data is missing, or an empty directory. isKnown is false if the file
// system hangs.
func (f *Finder) IsEmpty(path string) (is, isKnown bool) {
	finding := f.begin(path, func() registry.Finding { return f.atPath(f.Outside(path), true) }).await()
	is = finding == registry.FindingAbsent || finding == registry.FindingEmpty
	return is, finding != registry.FindingUnknown
}

func (s *search) await() registry.Finding {
	select {
	case <-s.done:
	case <-time.After(time.Until(s.deadline)):
	}
	select {
	case <-s.done: // also if the deadline has passed as well
		return s.finding
	default:
		return registry.FindingUnknown
	}
}

// begin starts a search, unless the last one for the subject still hangs. Nothing can end its
// goroutine but the kernel.
func (f *Finder) begin(subject string, look func() registry.Finding) *search {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.underWay[subject]; s != nil {
		return s
	}
	s := &search{deadline: time.Now().Add(hangAfter), done: make(chan struct{})}
	f.underWay[subject] = s
	go func() {
		s.finding = look()
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.underWay, subject)
		close(s.done)
	}()
	return s
}

// Outside returns where clusterd, in its sandbox, sees a path of the machine.
func (f *Finder) Outside(path string) string {
	within := func(tree string) bool { return strings.HasPrefix(path+"/", tree+"/") }
	if slices.ContainsFunc(privateTrees, within) && !slices.ContainsFunc(sharedTrees, within) {
		return f.view + path
	}
	return path
}

// atPath looks at a path, and into it if it is a directory for data. A new file system, which has
// only lost+found, counts as empty.
func atPath(path string, data bool) registry.Finding {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return registry.FindingAbsent
	case err != nil:
		return registry.FindingUnknown
	case !data || !info.IsDir():
		return registry.FindingPresent
	}
	dir, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) { // a file server that distrusts root; the unit's user may fare better
		return registry.FindingPresent
	} else if err != nil {
		return registry.FindingUnknown
	}
	defer dir.Close()
	switch names, err := dir.Readdirnames(2); {
	case err == io.EOF, err == nil && slices.Equal(names, []string{"lost+found"}):
		return registry.FindingEmpty
	case err != nil:
		return registry.FindingUnknown
	}
	return registry.FindingPresent
}

// cdiDevices returns the names of the devices in the machine's valid specs.
func (f *Finder) cdiDevices() []string {
	cache, err := cdi.NewCache(cdi.WithSpecDirs(f.specDirs...), cdi.WithAutoRefresh(false))
	var names, bad []string
	if err != nil {
		bad = append(bad, err.Error())
	} else {
		names = cache.ListDevices()
		for _, errs := range cache.GetErrors() {
			bad = append(bad, errors.Join(errs...).Error())
		}
	}
	slices.Sort(bad)
	f.mu.Lock()
	defer f.mu.Unlock()
	if text := strings.Join(bad, "; "); text != f.badSpecs {
		if f.badSpecs = text; text != "" {
			f.log.Warn("CDI specs ignored", "error", text)
		}
	}
	return names
}

package model

import (
	"bytes"
	"fmt"
	"maps"
	"os"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
)

// expansionMax bounds the bytes that variables put into files. Values that refer to each other can
// double in each line.
const expansionMax = 16 << 20

// servicesMax bounds the services of a project, with those of all profiles.
const servicesMax = 2000

func checkServiceCount(n int) error {
	if n > servicesMax {
		return fmt.Errorf("the project has %d services, and may have %d; split it, or use deploy.replicas for equal ones", n, servicesMax)
	}
	return nil
}

// writtenServices counts services before compose-go spends its time on them. It misses those that
// an anchor or a variable brings in.
func (m *Model) writtenServices() int {
	names := map[string]bool{}
	for _, f := range m.files {
		for _, document := range f.documents {
			_, services := child(document, "services")
			for i := 0; services != nil && i < len(services.Content); i += 2 {
				names[services.Content[i].Value] = true
			}
		}
	}
	return len(names)
}

// expansion counts those bytes.
type expansion struct {
	bytes int
	err   error
}

// admit returns a variable's value, or nothing once the limit is passed.
func (e *expansion) admit(name, value string) string {
	if e.bytes += len(value); e.bytes <= expansionMax {
		return value
	}
	if e.err == nil {
		e.err = fmt.Errorf("at $%s, the variables expand to more than %d MiB; shorten the values, or put them into files", name, expansionMax>>20)
	}
	return ""
}

// placedError already begins with its place.
type placedError struct{ error }

// checkEnvFiles expands env files within the limit, before compose-go does so without one. Other
// faults, and all warnings, are left to that.
func (m *Model) checkEnvFiles(paths []string, environment types.Mapping) error {
	defer logrus.SetLevel(logrus.GetLevel())
	logrus.SetLevel(logrus.ErrorLevel)
	var e expansion
	variables, seen := maps.Clone(environment), map[string]bool{}
	for _, path := range paths {
		info, err := os.Stat(path)
		if seen[path] || err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
			continue
		}
		if seen[path] = true; info.Size() > fileMax {
			return placedError{fmt.Errorf("%s: an env file may have %d MiB; put large values into files of their own", m.shortPaths(path), fileMax>>20)}
		}
		text, _ := os.ReadFile(path)
		_ = readDotEnv(bytes.NewReader(text), path, variables, func(name string) (string, bool) {
			value, set := variables[name]
			return e.admit(name, value), set
		})
		if e.err != nil {
			return placedError{fmt.Errorf("%s: %w", m.shortPaths(path), e.err)}
		}
	}
	return nil
}

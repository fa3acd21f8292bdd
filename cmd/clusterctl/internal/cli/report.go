package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
)

// Report is the JSON document that a command prints for --output json, unless it has a form of its own
// as lists do. The command adds facts while it works, and the document is printed once at the end. So
// a command that fails halfway still reports its changes up to then.
//
// The methods of a nil report do nothing. They are safe for concurrent use.
type Report struct {
	out io.Writer // nil: the report is not printed

	mu       sync.Mutex
	changes  []Change
	warnings []string
	results  []Result
}

// Result is a struct with facts for a [Report]. It embeds [Facts], and its fields have JSON tags:
//
//	type tokenResult struct {
//		cli.Facts
//		Token string `json:"token"`
//	}
type Result interface{ isResult() }

// Facts makes the struct that embeds it a [Result]. So each JSON field that scripts rely on is declared.
type Facts struct{}

func (Facts) isResult() {}

// Change is one effect of a command or, in a dry run, of its plan.
type Change struct {
	Kind    string `json:"kind"`              // such as unit, machine or volume
	Name    string `json:"name,omitempty"`    // empty if a cluster has only one object of the kind
	Action  string `json:"action"`            // a verb, such as start or remove
	Machine string `json:"machine,omitempty"` // a host name
	Details Result `json:"details,omitempty"` // its type depends on kind and action
}

// Changed appends to the list "changes".
func (r *Report) Changed(change Change) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes = append(r.changes, change)
}

// Set adds the fields of a result to the top level of the document. They replace fields of the same
// names from earlier calls. A pointer is read when the command ends.
func (r *Report) Set(result Result) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, result)
}

// Unchanged says that a command had nothing to do, so that an empty report is its whole result.
func (r *Report) Unchanged() { r.Set(Facts{}) }

// warn appends to the list "warnings".
func (r *Report) warn(text string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.warnings = append(r.warnings, text)
}

// IsEmpty reports whether the command has added neither a change nor a result.
func (r *Report) IsEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.changes) == 0 && len(r.results) == 0
}

// outcome has the fields that all reports share.
type outcome struct {
	Facts
	Exit     int      `json:"exit"`
	Error    *failure `json:"error,omitempty"`
	DryRun   bool     `json:"dryRun"`
	Changes  []Change `json:"changes"`
	Warnings []string `json:"warnings"`
}

// print writes the document of a command that has ended with err.
func (r *Report) print(isDryRun bool, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	shared := outcome{
		Exit:     ExitCode(err),
		Error:    failureOf(err),
		DryRun:   isDryRun,
		Changes:  List(r.changes),
		Warnings: List(r.warnings),
	}
	document := map[string]json.RawMessage{}
	for _, result := range append(slices.Clip(r.results), shared) {
		fields, err := json.Marshal(result)
		if err == nil {
			err = json.Unmarshal(fields, &document)
		}
		if err != nil {
			return fmt.Errorf("print %T as JSON: %w", result, err)
		}
	}
	return output.PrintJSON(r.out, document)
}

// List returns a slice that is [] in JSON if it is empty. jq can't iterate over null.
func List[T any](items []T) []T {
	if items == nil {
		return []T{}
	}
	return items
}

// failure is an error in JSON, with the field names of the API's errors.
type failure struct {
	ID      api.ID `json:"id"`
	Exit    int    `json:"exit"`
	Message string `json:"message"`
}

// failureOf returns nil for success, and for a plan that has changes.
func failureOf(err error) *failure {
	exit := ExitCode(err)
	if exit == 0 || exit == api.ExitChanges {
		return nil
	}
	if _, isBare := errors.AsType[ExitStatus](err); !isBare {
		return &failure{ID: api.IDOf(err), Exit: exit, Message: err.Error()}
	}
	bare := &failure{ID: api.IDOf(&api.Problem{Exit: exit}), Exit: exit, Message: err.Error()}
	for _, kind := range api.Kinds() {
		if kind.ID == bare.ID {
			bare.Message = kind.Means
		}
	}
	return bare
}

package cli

import (
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
)

// Report is the JSON document that a command prints for --output json, unless it has a form of its own
// as lists do. The command adds facts while it works, and the document is printed once at the end. So
// a command that fails halfway still reports its changes up to then.
//
// Without --output json the report is nil, and its methods do nothing. They are safe for concurrent use.
type Report struct {
	out io.Writer

	mu      sync.Mutex
	changes []Change
	fields  map[string]any
}

// Change is one effect of a command or, in a dry run, of its plan.
type Change struct {
	Kind    string `json:"kind"`              // such as unit, machine or volume
	Name    string `json:"name,omitempty"`    // empty if a cluster has only one object of the kind
	Action  string `json:"action"`            // a verb, such as start or remove
	Machine string `json:"machine,omitempty"` // a host name
	Details any    `json:"details,omitempty"` // a struct, by kind and action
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

// Set sets a field of the document. A pointer is read when the command ends.
func (r *Report) Set(field string, value any) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fields[field] = value
}

// Add appends to a field that is a list. Without items it creates the empty list.
func (r *Report) Add(field string, items ...any) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	list, exists := r.fields[field].([]any)
	if !exists {
		list = []any{}
	}
	r.fields[field] = append(list, items...)
}

// print writes the document of a command that has ended with err.
func (r *Report) print(isDryRun bool, err error) error {
	r.Add("warnings")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fields["changes"] = append([]Change{}, r.changes...)
	r.fields["dryRun"] = isDryRun
	r.fields["exit"] = ExitCode(err)
	if failure := failureOf(err); failure != nil {
		r.fields["error"] = failure
	}
	return output.PrintJSON(r.out, r.fields)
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
	kinds := api.Kinds()
	id := api.IDOf(&api.Problem{Exit: exit})
	i := slices.IndexFunc(kinds, func(k api.Kind) bool { return k.ID == id })
	return &failure{ID: id, Exit: exit, Message: kinds[i].Means}
}

package registry

import "github.com/clusterd/clusterd/registry/api/apitypes"

// Finding is what a machine has of a probe's subject. Records hold it as a [StoredFinding] with
// the same number.
type Finding = apitypes.Finding

// The findings; [apitypes.Finding] describes each.
const (
	FindingAbsent  = apitypes.FindingAbsent
	FindingPresent = apitypes.FindingPresent
	FindingEmpty   = apitypes.FindingEmpty
	FindingUnknown = apitypes.FindingUnknown
)

// Of returns the finding for a subject. f may be nil.
func (f *Findings) Of(subject string) Finding { return Finding(f.GetSubjects()[subject]) }

// Set records the finding for a subject.
func (f *Findings) Set(subject string, finding Finding) {
	if f.Subjects == nil {
		f.Subjects = map[string]StoredFinding{}
	}
	f.Subjects[subject] = StoredFinding(finding)
}

package registry

import "strings"

// Rules by which a machine itself refuses a unit it was assigned, as the Reason
// of its Observed says: the engine then looks for another machine.
const (
	RuleNameTaken = "name-taken" // the machine has its own unit of that name; the detail is the path of the file
	RuleUnfit     = "unfit"      // the machine's systemd would refuse or ignore something in the file; the detail says what
	RuleMissing   = "missing"    // the machine hasn't got a unit that this one requires; the detail is its name
	RuleNoPath    = "no-path"    // the machine hasn't got a file or directory that the unit's container binds; the detail is its path
	RuleNoData    = "no-data"    // the machine can't take a directory that is to follow the unit; the detail says why
)

// ReasonFound is the Reason by which a machine that refused a unit by RuleNoPath
// withdraws the refusal, once the unit has left it.
const ReasonFound = "found"

// Rules by which the engine keeps a unit where it is, though it is to leave: until
// another instance of its template is active, or for good.
const (
	RuleMinAvailable = "min-available"
	RuleTooFew       = "too-few"
)

// RefusalReason is the Reason of an Observed by which a machine refuses a unit.
func RefusalReason(rule, detail string) string { return rule + "(" + detail + ")" }

// CutRefusal takes a RefusalReason apart; false for any other reason.
func CutRefusal(reason string) (rule, detail string, ok bool) {
	for _, rule := range []string{RuleNameTaken, RuleUnfit, RuleMissing, RuleNoPath, RuleNoData} {
		if detail, ok := strings.CutPrefix(reason, rule+"("); ok {
			return rule, strings.TrimSuffix(detail, ")"), true
		}
	}
	return "", "", false
}

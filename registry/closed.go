package registry

// EarlierAllowsKey is the key of the [EarlierAllows] record.
const EarlierAllowsKey = "cluster/earlier-allows"

// IsClosed reports whether the rules of [Unit.ClosesByDefault] hold for one of a unit's texts. u may be nil.
func IsClosed(u *Unit, file string) bool { return u.GetClosesByDefault() && file != u.GetOpenFile() }

// CloseByDefault gives those rules to the present text of next, and to all later ones. The text of old
// stays open, so that a failed update ends no service. old may be nil.
func CloseByDefault(old, next *Unit) {
	if !next.ClosesByDefault && old.GetTarget() != Target_GONE {
		next.OpenFile = old.GetFile()
	}
	if next.OpenFile == next.File {
		next.OpenFile = ""
	}
	next.ClosesByDefault = true
}

package agent

// fromPrevious corrects an entry that 0.5 has written, which has no DoneAt. 0.5 has left Cut set after a
// change of a loaded unit, which would now read as a change that was interrupted.
func fromPrevious(e entry) entry {
	if e.DoneAt.IsZero() && e.Begun < e.Done {
		e.Cut = false
	}
	return e
}

package operation

// markNotesRead tells a leader of 0.5 that the fields have all facts of the notes. Otherwise it would
// parse the notes, and could mistake one machine for another with the same host name.
func (k *planner) markNotesRead() { k.NotesInFields = uint32(len(k.Notes)) }

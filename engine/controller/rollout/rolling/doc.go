// Package rolling decides how a new version gets to the instances of a unit: the
// instances of a template, or a global unit on its machines.
//
// They change one after the other. The first has to stay healthy for a while before the
// next may change, and so do the others unless they are trusted. All are watched for that
// long, and no decision made here leaves fewer healthy than the operator
// asked for. The first instance that is unhealthy with the new version stops the rollout:
// then all get the previous version back, again one after the other.
//
// [Next] is asked again whenever something changed. It keeps nothing in between: what a
// instance was told is in the registry, so that another leader goes on where the last one
// was. The caller only supplies the time since when an instance is healthy, and may restart
// that count. [Judge] reads a machine's report about an instance, and [TakeBack] returns a
// unit's record after a failure. Package rollout writes the records.
package rolling

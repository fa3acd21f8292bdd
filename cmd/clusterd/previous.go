package main

// settingOfPrevious has no effect. A file of 0.5 may have it, and an error would keep the upgraded
// clusterd from starting.
const settingOfPrevious = "MachinesRead"

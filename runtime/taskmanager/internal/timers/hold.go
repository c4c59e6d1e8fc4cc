package timers

// Hold sets aside an alarm that Next has returned, until Release.
func (a *Index) Hold(alarm Alarm) {
	if a.held == nil {
		a.held = New(int(a.from), int(a.from)+len(a.groups), nil)
	}
	a.held.add(alarm.Group, alarm.Due, alarm.Name)
}

// Release returns the alarms that Hold and Pauses have set aside. Call it before another attempt adopts the index.
func (a *Index) Release() {
	var room [Burst]Alarm
	for a.held != nil && a.held.Len() > 0 {
		a.Requeue(a.held.Next(Never-1, room[:]))
	}
	a.Paused().release()
	a.held, a.Recent = nil, nil
}

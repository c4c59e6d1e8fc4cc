package abi

import "strconv"

// FeatureCalendarWindows is the feature of a module that has windows of kind WindowCalendar.
const FeatureCalendarWindows = "calendar-windows"

// UnitLength returns the length of a calendar window's unit, either in days or in months. Both are
// 0 if the unit is unknown.
func (w *Windows) UnitLength() (days, months int64) {
	switch w.Unit {
	case "day":
		return 1, 0
	case "week":
		return 7, 0
	case "month":
		return 0, 1
	case "quarter":
		return 0, 3
	case "year":
		return 0, 12
	}
	return 0, 0
}

// calendarProblem returns what is wrong with the calendar settings, or "". The host checks the zone.
func (w *Windows) calendarProblem() string {
	days, months := w.UnitLength()
	shortest := days + 28*min(months, 1) // a longer offset would depend on the length of February
	switch offset := shortest * 86_400_000; {
	case w.Kind != WindowCalendar && w.Unit+w.Zone != "":
		return "only calendar windows have a unit and a time zone"
	case w.Kind != WindowCalendar:
	case shortest == 0:
		return "the calendar unit must be day, week, month, quarter or year"
	case w.Size < 1 || w.Size > 3653/(days+30*months) || w.Slide != 1:
		return "the window size is " + w.length(w.Size) + "; it must be 1 " + w.Unit + " to 10 years, with a slide of 1"
	case w.Offset <= -offset || w.Offset >= offset:
		return "the offset of these calendar windows must be shorter than " + strconv.FormatInt(24*shortest, 10) + "h"
	}
	return ""
}

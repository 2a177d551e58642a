/** An alarm is a schedule named `quorate/alarms/AGENT#NAME`. So a prefix finds those of one agent, or of many. */

export const alarmsPrefix = 'quorate/alarms/';
/** The least name behind those of all alarms. */
export const behindAlarms = 'quorate/alarms0';
/**
 * Characters in the name of an alarm.
 * @limit Agents
 */
export const maxAlarmName = 100;
/** Has room for the longest id with each of its characters escaped. */
export const maxAlarmSchedule = 900;

export const isAlarm = (schedule: string): boolean => schedule.startsWith(alarmsPrefix);

/** Returns how the alarms of all agents begin whose ids begin with `ids`. */
export const alarmsUnder = (ids: string): string => alarmsPrefix + ids.replace(/[%#]/g, encodeURIComponent);

export const alarmsOf = (id: string): string => `${alarmsUnder(id)}#`;

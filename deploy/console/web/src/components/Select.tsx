interface Props {
  label: string;
  value: string;
  /** Each option's value and text. */
  options: (readonly [string, string])[];
  onChange: (value: string) => void;
}

/** A filter. A value from the URL is shown even if it is not among the options. */
export function Select({ label, value, options, onChange }: Props) {
  const all = options.some(([known]) => known === value) ? options : [...options, [value, value]];
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
      {all.map(([option, text]) => (
        <option key={option} value={option}>
          {text}
        </option>
      ))}
    </select>
  );
}

/** Control characters, line separators, and the marks that change the direction of text. */
export const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** For a page or a report, which keeps its line ends and tabs. */
export function replaceUnprintable(text: string): string {
  return text.replace(UNPRINTABLE, (character) =>
    character === '\n' || character === '\t' ? character : '�',
  );
}
